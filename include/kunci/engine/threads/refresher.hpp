#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/refresh_queue.hpp>
#include <kunci/engine/tasks/condition.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/engine/threads/pump.hpp>
#include <kunci/engine/threads/timer_queue.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace kunci::detail::threads {

/// Refreshes any number of leases on one thread, which the first lease starts. It runs a
/// `protocol::RefreshQueue`. Thread-safe; the leases must be, too.
///
/// Refreshes that are due together are sent together, and their replies are awaited concurrently. The thread
/// runs no callbacks of the application. So a hang that affects one lease delays no other.
///
/// If the connection cannot submit, refreshes are sent one at a time. Each lease then gets a refresher of its
/// own.
///
/// A new lease wakes the thread only if it is due before all others.
class Refresher {
    using Refreshable = protocol::Refreshable;

  public:
    Refresher(std::shared_ptr<Transport> transport, Clock& clock)
        : state_{std::make_shared<State>(std::move(transport), clock)} {}
    Refresher(const Refresher&) = delete;
    Refresher& operator=(const Refresher&) = delete;
    /// REQUIRES: `forget` was called for every lease.
    ~Refresher() {
        if (!thread_.is_of_this_process()) return;  // a forked child: the thread is the parent's
        state_->stopping = true;
        state_->wakeup.signal();
        thread_.join_unless_self();
    }

    /// Called in a forked child instead of the destructor. Drops the reference to the connections.
    void leave_to_parent() noexcept { state_->transport = nullptr; }

    /// Refreshes `lease` from `at` on. Throws `std::system_error` if the thread cannot be started.
    void keep(std::shared_ptr<Refreshable> lease, TimePoint at) {
        thread_.start_once(state_);
        if (state_->timers.add(std::move(lease), at)) wake();
    }

    /// Polls `lease` as soon as possible. Call it when the next refresh was brought forward.
    void poll_now(const Refreshable& lease) {
        if (state_->timers.bring_forward(lease)) wake();
    }

    /// Makes the thread read the clock again, in case it has overslept.
    void wake() { state_->wakeup.signal(); }

    /// Whether `forget` may wait for the replies to refreshes in flight.
    enum class Answers { await, ignore };

    /// Removes `lease`. After the call no refresh of it is ever sent, and the refresher no longer uses it.
    /// `has_requests` says whether a refresh still lacks its outcome.
    /// REQUIRES: the tenure is over, so no new refresh can start.
    ///
    /// If the connection cannot submit, the call waits for the command that is being executed.
    void forget(const Refreshable& lease, bool has_requests, Answers answers) {
        state_->timers.cancel_and_wait(lease);
        if (has_requests) state_->drain(lease, answers);
    }

  private:
    using Queue = protocol::RefreshQueue<TimerQueue<Refreshable>>;

    /// A thread that waits until a lease has no refresh in flight. Lives on that thread's stack.
    struct DrainWaiter {
        const Refreshable& lease;
        const Answers answers;
        DrainWaiter* next;
        bool done = false;
    };

    struct State {
        State(std::shared_ptr<Transport> t, Clock& c)
            : transport{std::move(t)}, clock{c}, queue{timers, transport->nodes()} {}

        void run() noexcept {
            Pump pump{*transport, clock, &wakeup};
            while (!stopping) {
                try {
                    if (has_drain_waiters) serve_drain_waiters(pump);
                    if (!pump.step_together(*this))
                        clock.sleep_until(wakeup, timers.begin_sleep(clock.now()));
                    pump.deliver_ready(*this);
                } catch (...) {
                    wakeup.wait_for(protocol::pause_after_exception);
                }
            }
        }

        // ---- removing a lease --------------------------------------------------------------------------

        /// Waits until the refresher's thread no longer uses `lease`.
        void drain(const Refreshable& lease, Answers answers) {
            std::unique_lock lock{mutex};
            DrainWaiter waiter{lease, answers, drain_waiters};
            drain_waiters = &waiter;
            has_drain_waiters = true;
            wakeup.signal();
            drained.wait(lock, [&] { return waiter.done; });
        }

        void serve_drain_waiters(Pump& pump) {
            const std::lock_guard lock{mutex};
            const auto withdraw = [&](protocol::NodeIndex node, std::uint64_t id) {
                pump.withdraw(node, id);
            };
            for (DrainWaiter** each = &drain_waiters; *each != nullptr;) {
                if (!queue.let_go((*each)->lease, (*each)->answers == Answers::await, withdraw)) {
                    each = &(*each)->next;
                } else {
                    (*each)->done = true;
                    *each = (*each)->next;
                }
            }
            has_drain_waiters = drain_waiters != nullptr;
            drained.notify_all();
        }

        // ---- the queue as Pump needs it ----------------------------------------------------------------

        [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint now) {
            return stopping ? std::nullopt : queue.next_request(now);
        }
        void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
            queue.on_outcome(node, id, outcome, now);
        }
        [[nodiscard]] TimePoint wake_at() { return queue.wake_at(clock.now()); }
        [[nodiscard]] bool awaits_outcomes() const { return !stopping; }
        void forget_requests() {}

        std::shared_ptr<Transport> transport;
        Clock& clock;
        Wakeup wakeup;
        TimerQueue<Refreshable> timers;
        std::atomic<bool> stopping{false};
        Queue queue;  // used only by the thread

        std::atomic<bool> has_drain_waiters{false};  // written with mutex held
        std::mutex mutex;
        DrainWaiter* drain_waiters = nullptr;  // a linked list; guarded by mutex, as are its elements
        tasks::Condition drained;
    };

    std::shared_ptr<State> state_;
    ThreadOnDemand thread_;
};

}  // namespace kunci::detail::threads
