#pragma once

#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/earlier_releases.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/room_queue.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/admission.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <list>
#include <memory>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::detail::loop {

class Operations;

/// A task that one call has started: an acquire, a release or a refresh. It may outlast the call, to clean up.
class Operation : public Runner, public AsyncCall::Running {
  public:
    using Call = std::shared_ptr<AsyncCall>;

    /// `call` is null if nobody awaits the result.
    Operation(Client& client, const Call& call, protocol::Lane lane)
        : Runner{client.tasks}, client_{client}, pump_{client.commands, *this, lane} {
        if (call) call_.push_back(call);
    }
    ~Operation() override {
        if (has_caller()) call().running = nullptr;
    }

    void cancel() noexcept final {
        if (!has_caller()) return;
        call().error = make_error_code(Errc::cancelled);
        end_call();
        on_cancel();
    }

  protected:
    [[nodiscard]] bool has_caller() const { return !call_.empty(); }
    /// REQUIRES: has_caller().
    [[nodiscard]] AsyncCall& call() const { return *call_.front(); }

    /// Ends the call, unless it has ended. `failure` is null after a success.
    void complete(const protocol::Failure* failure) {
        if (!has_caller()) return;
        if (failure != nullptr) {
            call().error = make_error_code(failure->code);
            if (call().wants_exception) call().exception = protocol::exception_of(*failure);
        }
        end_call();
    }
    void complete(const protocol::Result& result) {
        if (has_caller()) call().was_ours = result.was_ours;
        complete(result.failure ? &*result.failure : nullptr);
    }

    [[nodiscard]] static protocol::Lane lane_of_holder(const Call& call) {
        return call ? protocol::Lane::holders : protocol::Lane::gone_holders;
    }

    /// Makes later acquires of `key` wait for the end of this operation.
    void go_before_acquires_of(std::string_view key) noexcept {
        try {
            if (!earlier_) earlier_.emplace(client_.earlier_releases, key);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; an acquire may be refused once
        }
    }

    Client& client_;
    Pump pump_;

  private:
    friend Operations;

    /// Does what is due. Returns when to go on, or nothing at the end.
    [[nodiscard]] virtual std::optional<TimePoint> advance() = 0;
    /// Called while the operation waits for its admission. Returns when to be called again.
    [[nodiscard]] virtual TimePoint await_admission() { return (TimePoint::max)(); }
    /// The caller has left.
    virtual void on_cancel() noexcept = 0;
    /// Leaves to the background what is owed. Called once, also after an exception, or in place of the first
    /// `advance`. No request is in flight.
    virtual void clean_up() noexcept = 0;

    TimePoint step() final;

    [[nodiscard]] std::optional<TimePoint> try_to_advance() noexcept {
        try {
            return advance();
        } catch (...) {
            if (has_caller()) fail_with(std::current_exception());
            return std::nullopt;
        }
    }

    /// Only memory and random numbers can run out.
    void fail_with(std::exception_ptr thrown) noexcept {
        call().error = std::make_error_code(std::errc::not_enough_memory);
        if (call().wants_exception) call().exception = std::move(thrown);
        end_call();
    }

    void end_call() noexcept {
        call().running = nullptr;
        client_.deliveries.calls.splice(client_.deliveries.calls.end(), call_);
    }

    std::list<Call> call_;              // at most one; a list, so that the end of the call needs no memory
    Operations* running_in_ = nullptr;  // null before the admission, and after the end
    std::list<std::unique_ptr<Operation>>::iterator place_;
    std::optional<EarlierReleases::Release> earlier_;
    std::uint64_t arrival_ = 0;
    bool knows_backlog_ = false;  // `await_admission` was called
    bool is_cut_short_ = false;
};

/// Owns the operations of a client. Those of a lane begin in the order of their arrival, as far as
/// `protocol::Admission` has room for them.
class Operations {
    using Lane = protocol::Lane;

  public:
    explicit Operations(Client& client) : client_{client} {}

    /// If this throws, nothing has begun.
    template <typename Kind, typename... Arguments>
    void add(const Operation::Call& call, Arguments&&... arguments) {
        List added(1);
        auto* operation = new Kind{client_, call, std::forward<Arguments>(arguments)...};
        added.front().reset(operation);
        operation->place_ = added.begin();
        operation->arrival_ = ++arrivals_;
        List& queue = queue_of(operation->pump_.lane());
        queue.splice(queue.end(), added);
        ++size_;
        if (call) call->running = operation;
    }

    /// Runs all tasks that are ready, and begins the operations and polls that have room.
    void run() noexcept {
        client_.tasks.run_ready();
        // Releases go first, so that an acquire of the same key finds them sent or marked.
        if (size_ != running_.size()) admit(Lane::holders, Lane::gone_holders);
        for (RoomQueue* queue : {&client_.single_tries, &client_.first_tries, &client_.polls}) {
            while (queue->call_next()) client_.tasks.run_ready();
        }
        if (size_ != running_.size()) admit(Lane::single_tries, Lane::first_tries);
        ended_.clear();  // none of them is ready any more
    }

    [[nodiscard]] bool empty() const { return size_ == 0; }

    void cancel_all() noexcept {
        for_each([](Operation& each) { each.cancel(); });
    }
    void cancel_acquires() noexcept {
        for_each([](Operation& each) {
            if (each.pump_.lane() != Lane::holders) each.cancel();
        });
    }

    /// Ends all operations now, without their outcomes. What they owe goes to the background.
    void cut_short() noexcept {
        cancel_all();
        for (List& queue : queued_) {
            while (!queue.empty()) start_first_of(queue);
        }
        for (const auto& each : running_) {
            each->is_cut_short_ = true;
            each->signal();
        }
        run();
    }

  private:
    friend Operation;
    using List = std::list<std::unique_ptr<Operation>>;

    [[nodiscard]] List& queue_of(Lane lane) { return queued_[static_cast<std::size_t>(lane)]; }

    template <typename Use>
    void for_each(Use use) {
        for (const auto& each : running_) use(*each);
        for (const List& queue : queued_) {
            for (const auto& each : queue) use(*each);
        }
    }

    /// Operations of both lanes begin in the order of their arrival, unless one lane is full.
    void admit(Lane one, Lane other) noexcept {
        while (List* queue = older_of(queue_with_room(one), queue_with_room(other))) {
            start_first_of(*queue);
            client_.tasks.run_ready();
        }
        for (const Lane lane : {one, other}) tell_of_backlog(queue_of(lane));
    }

    [[nodiscard]] List* queue_with_room(Lane lane) {
        return !queue_of(lane).empty() && client_.commands.has_room(lane) ? &queue_of(lane) : nullptr;
    }
    [[nodiscard]] static List* older_of(List* one, List* other) {
        if (one == nullptr || other == nullptr) return one != nullptr ? one : other;
        return one->front()->arrival_ < other->front()->arrival_ ? one : other;
    }

    void start_first_of(List& queue) noexcept {
        queue.front()->running_in_ = this;
        queue.front()->signal();
        running_.splice(running_.end(), queue, queue.begin());
    }

    /// Lets each operation that had to stay in the queue take one step.
    void tell_of_backlog(List& queue) noexcept {
        for (auto each = queue.rbegin(); each != queue.rend() && !(*each)->knows_backlog_; ++each) {
            (*each)->knows_backlog_ = true;
            (*each)->signal();
        }
        client_.tasks.run_ready();
    }

    Client& client_;
    std::array<List, static_cast<std::size_t>(Lane::polls)> queued_;  // no operation begins in a later lane
    List running_;
    List ended_;
    std::size_t size_ = 0;  // queued or running
    std::uint64_t arrivals_ = 0;
};

inline TimePoint Operation::step() {
    if (running_in_ == nullptr) return has_caller() ? await_admission() : (TimePoint::max)();
    if (const std::optional<TimePoint> next = is_cut_short_ ? std::nullopt : try_to_advance()) return *next;
    pump_.forget();
    clean_up();
    earlier_.reset();
    Operations& all = *std::exchange(running_in_, nullptr);
    all.ended_.splice(all.ended_.end(), all.running_, place_);
    --all.size_;
    return (TimePoint::max)();
}

}  // namespace kunci::detail::loop
