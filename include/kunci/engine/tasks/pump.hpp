#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

// A task is a job that goes on in steps. Its `advance()` does what is due, and returns when to be called again, or
// nothing at its end. It never sleeps, and leaves all I/O to its pump. A thread or the event loop runs it, and gives
// it one of the two interfaces below.

namespace kunci::detail::tasks {

/// Wakes a task before the time that it has named. Thread-safe if a thread runs the task.
class Waker {
  public:
    Waker() = default;
    Waker(const Waker&) = delete;
    Waker& operator=(const Waker&) = delete;

    virtual void signal() noexcept = 0;
    /// For a task in the background that has not begun, or has ended. Throws `std::system_error` if that takes a
    /// thread, and none can be started.
    virtual void start() { signal(); }

  protected:
    ~Waker() = default;
};

/// Receives the outcome of a command that no state machine has sent.
class SingleOutcome {
  public:
    /// A fault if nothing has come, or if there was no memory for a copy.
    [[nodiscard]] const Outcome& get() { return outcome_ ? *outcome_ : nothing(); }

    void on_outcome(protocol::NodeIndex /*node*/, std::uint64_t /*id*/, const Outcome& came,
                    TimePoint /*now*/) {
        outcome_.emplace(came);
    }

    /// Builds the result of `make()` in place. Moving it would add 3 % to the instructions of a lone lock.
    template <typename Make>
    void take(Make make) {
        struct Made {
            operator Outcome() const { return make(); }  // NOLINT: implicit, for emplace
            Make& make;
        };
        outcome_.emplace(Made{make});
    }

  private:
    [[gnu::cold]] const Outcome& nothing() { return outcome_.emplace(Fault{}); }

    std::optional<Outcome> outcome_;
};

/// Sends the requests of a task's state machine, and delivers the outcomes to it. Each outcome wakes the task. It
/// serves one machine at a time.
///
/// A machine has `next_request` and `on_outcome`. `drive` also needs `awaits_outcomes` and `forget_requests`. A
/// machine whose requests can be recalled has `recall_command`.
class Pump : public Waker {
  public:
    /// Sends the requests that are due. Returns true if the machine awaits an outcome. Otherwise concludes.
    template <typename Machine>
    [[nodiscard]] bool drive(Machine& machine) {
        send_due(machine);
        if (has_requests() && machine.awaits_outcomes()) return true;
        conclude(machine);
        return false;
    }

    template <typename Machine>
    void send_due(Machine& machine) {
        deliver_to(machine);
        while (!is_full()) {
            const TimePoint now = clock_.now();
            std::optional<protocol::Request> request = machine.next_request(now);
            if (!request) return;
            send(std::move(*request), now);
        }
    }

    /// Stops waiting. Withdraws the unsent requests, and the machine forgets the others.
    template <typename Machine>
    void conclude(Machine& machine) {
        const bool had_requests = has_requests();
        if (had_requests) withdraw_all();
        forget();
        if (had_requests) machine.forget_requests();
    }

    /// One command without a machine. `recall` may be null.
    struct Single {
        protocol::NodeIndex node;
        const Command& command;
        TimePoint sent_at;
        Deadline deadline;
        const Recall* recall = nullptr;
    };
    /// `outcome` must live until it has come, or the command is forgotten. The pump of a thread blocks until
    /// then, because that is the fastest way for a lone lock.
    virtual void send_single(const Single& single, SingleOutcome& outcome) = 0;

    /// Cancels a request if it is unsent. Its outcome comes later.
    virtual void withdraw(protocol::NodeIndex node, std::uint64_t id) = 0;
    /// Cancels the unsent requests, and delivers the outcomes that are ready.
    virtual void withdraw_all() = 0;
    /// No outcome is delivered for the requests in flight.
    virtual void forget() noexcept = 0;

    [[nodiscard]] bool has_requests() const { return in_flight_ != 0; }

    // ---- what differs between a caller that blocks and one that does not ----------------------------------

    /// Whether the caller's stop token asks for the end. The task is woken when that becomes true.
    [[nodiscard]] virtual bool stop_requested() const { return false; }
    /// Called before each poll of a waiter but its first. After false, the task is woken when the poll has room.
    [[nodiscard]] virtual bool may_poll(bool /*is_routine*/) { return true; }
    /// See `Clock::track_thread`.
    [[nodiscard]] virtual std::shared_ptr<void> track_thread(std::string_view /*key*/) { return nullptr; }

  protected:
    explicit Pump(const Clock& clock) : clock_{clock} {}
    ~Pump() = default;

    template <typename Machine>
    void deliver_to(Machine& machine) {
        machine_ = &machine;
        deliver_ = [](void* to, protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                      TimePoint now) { static_cast<Machine*>(to)->on_outcome(node, id, outcome, now); };
        if constexpr (requires { machine.recall_command(); })
            recall_ = [](const void* of) { return static_cast<const Machine*>(of)->recall_command(); };
    }

    void deliver(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) const {
        deliver_(machine_, node, id, outcome, now);
    }
    /// REQUIRES: a request of the machine asks for a recall.
    [[nodiscard]] Command recall_command() const {
        KUNCI_ASSERT(recall_ != nullptr);
        return recall_(machine_);
    }

    std::uint32_t in_flight_ = 0;

  private:
    /// If memory runs out, it delivers a fault at once, so that the machine does not wait.
    virtual void send(protocol::Request&& request, TimePoint now) = 0;
    [[nodiscard]] virtual bool is_full() const { return false; }

    const Clock& clock_;
    void* machine_ = nullptr;
    void (*deliver_)(void*, protocol::NodeIndex, std::uint64_t, const Outcome&, TimePoint) = nullptr;
    Command (*recall_)(const void*) = nullptr;
};

}  // namespace kunci::detail::tasks
