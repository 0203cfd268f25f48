#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/earlier_releases.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/client/admission.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <exception>
#include <list>
#include <memory>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::detail::loop {

using Call = std::shared_ptr<AsyncCall>;

/// The engine's side of a call, until that has its result.
class Called : public AsyncCall::Running {
  public:
    Called(const Called&) = delete;
    Called& operator=(const Called&) = delete;

  protected:
    /// `call` is null if nobody awaits the result.
    Called(LoopClient& client, const Call& call) : client_{client} {
        if (!call) return;
        call_.push_back(call);
        call->running = this;
    }
    ~Called() {
        if (has_caller()) call().running = nullptr;
    }

    [[nodiscard]] bool has_caller() const { return !call_.empty(); }
    [[nodiscard]] AsyncCall& call() const {
        KUNCI_ASSERT(has_caller());
        return *call_.front();
    }

    /// Adds the call to the deliveries, unless the engine has made it.
    void end_call(std::error_code error) noexcept {
        KUNCI_ASSERT(has_caller());
        call().error = error;
        call().running = nullptr;
        if (call().is_part) [[unlikely]] {
            call().complete(true);
            return call_.clear();
        }
        client_.deliveries.calls.splice(client_.deliveries.calls.end(), call_);
    }

    LoopClient& client_;

  private:
    std::list<Call> call_;  // at most one; a list, so that the end of the call needs no memory
};

class Operations;

/// Runs the task of one call: an acquire, a release, a refresh or a query. It may outlast the call, to clean up.
class Operation : public Runner, public Called {
  public:
    Operation(LoopClient& client, const Call& call, protocol::Lane lane)
        : Runner{client.run_queue}, Called{client, call}, pump_{client.commands, *this, lane} {}

    void cancel() noexcept final {
        if (!has_caller()) return;
        end_call(make_error_code(Errc::cancelled));
        on_cancel();
    }

  protected:
    /// Ends the call, unless it has ended. `failure` is null after a success.
    void complete(const protocol::Failure* failure) {
        if (!has_caller()) return;
        if (failure != nullptr && call().wants_exception) call().exception = protocol::exception_of(*failure);
        end_call(failure != nullptr ? make_error_code(failure->code) : std::error_code{});
    }
    void complete(const protocol::Result& result) {
        if (has_caller()) call().was_ours = result.was_ours;
        complete(result.failure ? &*result.failure : nullptr);
    }

    /// Returns false until the first command has room. The operation is woken then.
    [[nodiscard]] bool is_admitted() { return is_admitted_ = is_admitted_ || pump_.place.may_send(); }

    /// Makes later acquires of `key` wait for the end of this operation. `reads`: it is a reader's.
    void go_before_acquires_of(std::string_view key, bool reads) noexcept {
        try {
            if (!earlier_)
                earlier_.emplace(client_.earlier_releases,
                                 EarlierReleases::Name{key, reads, pump_.place.arrival()});
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; an acquire may be refused once
        }
    }

    LoopPump pump_;

  private:
    friend Operations;

    /// Does what is due. Returns when to go on, or nothing at the end.
    [[nodiscard]] virtual std::optional<TimePoint> advance() = 0;
    /// The caller has left.
    virtual void on_cancel() noexcept = 0;
    /// Leaves to the background what is owed. Called once, also after an exception, or in place of the first
    /// `advance`. No request is in flight.
    virtual void clean_up() noexcept = 0;

    TimePoint step() final;

    [[nodiscard]] std::optional<TimePoint> try_to_advance() noexcept {
        try {
            return advance();
        } catch (...) {  // only memory and random numbers can run out
            if (!has_caller()) return std::nullopt;
            if (call().wants_exception) call().exception = std::current_exception();
            end_call(std::make_error_code(std::errc::not_enough_memory));
            return std::nullopt;
        }
    }

    Operations* running_in_ = nullptr;  // null after the end
    std::list<std::unique_ptr<Operation>>::iterator position_;
    std::optional<EarlierReleases::Mark> earlier_;
    bool is_admitted_ = false;
    bool is_cut_short_ = false;
};

/// Owns the operations of a client.
class Operations {
  public:
    explicit Operations(LoopClient& client) : client_{client} {}

    /// If this throws, nothing has begun.
    template <typename Kind, typename... Arguments>
    void add(const Call& call, Arguments&&... arguments) {
        List added(1);
        Operation* operation = new Kind{client_, call, std::forward<Arguments>(arguments)...};
        added.front().reset(operation);
        operation->running_in_ = this;
        operation->position_ = added.begin();
        running_.splice(running_.end(), added);
        operation->signal();
    }

    /// Runs all that is ready, and then the operations and polls that have waited for room.
    void run() noexcept {
        client_.run_queue.run_ready();
        while (client_.commands.lanes.call_next()) client_.run_queue.run_ready();
        ended_.clear();  // none of them is ready any more
    }

    [[nodiscard]] bool empty() const { return running_.empty(); }

    void cancel_all() noexcept {
        for (const auto& each : running_) each->cancel();
    }
    void cancel_acquires() noexcept {
        for (const auto& each : running_) {
            if (each->pump_.place.lane() != protocol::Lane::holders) each->cancel();
        }
    }

    /// Ends all operations now, without their outcomes. What they owe goes to the background.
    void cut_short() noexcept {
        cancel_all();
        for (const auto& each : running_) {
            each->is_cut_short_ = true;
            each->signal();
        }
        run();
    }

  private:
    friend Operation;
    using List = std::list<std::unique_ptr<Operation>>;

    LoopClient& client_;
    List running_;
    List ended_;
};

inline TimePoint Operation::step() {
    if (running_in_ == nullptr) return TimePoint::max();
    if (const std::optional<TimePoint> next = is_cut_short_ ? std::nullopt : try_to_advance()) return *next;
    pump_.forget();
    pump_.place.leave();
    clean_up();
    earlier_.reset();
    Operations& all = *std::exchange(running_in_, nullptr);
    all.ended_.splice(all.ended_.end(), all.running_, position_);
    return TimePoint::max();
}

/// An operation that leaves nothing to clean up. It ends at once when its caller has gone.
class AskingOperation : public Operation {
  protected:
    using Operation::Operation;

  private:
    /// `advance`, once the operation has room.
    [[nodiscard]] virtual std::optional<TimePoint> ask() = 0;

    std::optional<TimePoint> advance() final {
        if (!has_caller()) {
            pump_.withdraw_all();
            return std::nullopt;
        }
        return is_admitted() ? ask() : TimePoint::max();
    }

    void on_cancel() noexcept final { signal(); }
    void clean_up() noexcept final {}
};

}  // namespace kunci::detail::loop
