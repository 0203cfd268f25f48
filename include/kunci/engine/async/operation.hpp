#pragma once

#include <kunci/detail/async_engine.hpp>
#include <kunci/engine/async/client.hpp>
#include <kunci/engine/async/pump.hpp>
#include <kunci/engine/async/tasks.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <exception>
#include <list>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

namespace kunci::async {

class Operations;

/// A task that one call has started: an acquire, a release or a refresh. It may outlast the call, to clean up.
class Operation : public Task, public kunci::detail::AsyncCall::Running {
  public:
    using Call = std::shared_ptr<kunci::detail::AsyncCall>;
    /// See `Operations`. A derived class may hide this.
    static constexpr bool is_urgent = true;

    /// `call` is null if nobody awaits the result.
    Operation(Client& client, const Call& call)
        : Task{client.tasks}, client_{client}, pump_{client.commands, *this} {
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
    [[nodiscard]] kunci::detail::AsyncCall& call() const { return *call_.front(); }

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
    /// Leaves to the background what is owed. Called once, also after an exception. No request is in flight.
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
    bool has_timer_ = false;  // for the wait for its admission
};

/// Owns the operations of a client, and lets them begin in the order of their arrival. Releases and refreshes go
/// ahead of acquires, because other clients and a lease wait for them.
class Operations {
  public:
    explicit Operations(Client& client) : client_{client} {}

    /// If this throws, nothing has begun.
    template <typename Kind, typename... Arguments>
    void add(const Operation::Call& call, Arguments&&... arguments) {
        List added(1);
        auto* operation = new Kind{client_, call, std::forward<Arguments>(arguments)...};
        added.front().reset(operation);
        operation->place_ = added.begin();
        List& queue = Kind::is_urgent ? urgent_ : queued_;
        queue.splice(queue.end(), added);
        if (call) call->running = operation;
    }

    /// Runs all tasks that are ready, and begins operations as far as `protocol::Admission` allows.
    void run() noexcept {
        client_.tasks.run_ready();
        for (List* queue = next_queue(); queue != nullptr && client_.commands.has_room();
             queue = next_queue()) {
            queue->front()->running_in_ = this;
            queue->front()->signal();
            running_.splice(running_.end(), *queue, queue->begin());
            client_.tasks.run_ready();
        }
        start_timers_of_queued();
        ended_.clear();  // none of them is ready any more
    }

    [[nodiscard]] bool empty() const { return urgent_.empty() && queued_.empty() && running_.empty(); }

    void cancel_all() noexcept {
        for (const List* list : {&running_, &urgent_, &queued_}) {
            for (const auto& each : *list) each->cancel();
        }
    }

  private:
    friend Operation;
    using List = std::list<std::unique_ptr<Operation>>;

    [[nodiscard]] List* next_queue() {
        if (!urgent_.empty()) return &urgent_;
        return queued_.empty() ? nullptr : &queued_;
    }

    /// Lets each acquire that had to stay in the queue take one step, which returns its deadline.
    void start_timers_of_queued() noexcept {
        for (auto each = queued_.rbegin(); each != queued_.rend() && !(*each)->has_timer_; ++each) {
            (*each)->has_timer_ = true;
            (*each)->signal();
        }
        client_.tasks.run_ready();
    }

    Client& client_;
    List urgent_;
    List queued_;
    List running_;
    List ended_;
};

inline TimePoint Operation::step() {
    if (running_in_ == nullptr) return has_caller() ? await_admission() : (TimePoint::max)();
    if (const std::optional<TimePoint> next = try_to_advance()) return *next;
    pump_.forget();
    clean_up();
    Operations& all = *std::exchange(running_in_, nullptr);
    all.ended_.splice(all.ended_.end(), all.running_, place_);
    return (TimePoint::max)();
}

}  // namespace kunci::async
