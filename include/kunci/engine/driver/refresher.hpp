#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/condition.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/timer_queue.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::driver {

/// Refreshes any number of leases on one thread, which the first lease starts. Thread-safe.
///
/// Refreshes that are due together are sent together, and their replies are awaited concurrently. The thread
/// runs no callbacks of the application. So a hang that affects one lease delays no other.
///
/// If the connection cannot submit, refreshes are sent one at a time. Each lease then gets a refresher of its
/// own.
///
/// A new lease wakes the thread only if it is due before all others.
class Refresher {
  public:
    /// A lease as the refresher sees it. Implementations must be thread-safe and must not block.
    class Refreshable : public TimerQueue<Refreshable>::Entry {
      public:
        Refreshable() = default;
        Refreshable(const Refreshable&) = delete;
        Refreshable& operator=(const Refreshable&) = delete;
        virtual ~Refreshable() = default;

        /// Returns the next refresh to send, if one is due. Nodes in `busy` must get no request now.
        [[nodiscard]] virtual std::optional<protocol::Request> next_refresh(TimePoint now,
                                                                            kunci::detail::NodeSet busy) = 0;
        /// Receives the outcome of a refresh.
        virtual void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                                TimePoint now) noexcept = 0;
        /// Returns when to call `next_refresh` again, or nothing if no more refreshes will follow.
        [[nodiscard]] virtual std::optional<TimePoint> next_refresh_at(
            TimePoint now, kunci::detail::NodeSet busy) noexcept = 0;
    };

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

    /// Whether `forget` waits for the replies to refreshes in flight.
    enum class Answers { await, ignore };

    /// Removes `lease`. After the call no refresh of it is ever sent, and the refresher no longer uses it.
    /// `has_requests` says whether a refresh still lacks its outcome.
    /// REQUIRES: the tenure is over, so no new refresh can start.
    ///
    /// With several nodes replies are always ignored, because some nodes may be dead. If the connection
    /// cannot submit, the call waits for the command that is being executed.
    void forget(const Refreshable& lease, bool has_requests, Answers answers) {
        state_->timers.cancel_and_wait(lease);
        if (has_requests) state_->drain(lease, answers);
    }

  private:
    /// The most refreshes in flight to one node. Each has a deadline: if all that are due after an outage
    /// were sent at once, the last ones would miss it.
    static constexpr std::size_t max_in_flight = 512;
    /// The pause after an exception. Memory has run out then, perhaps only briefly.
    static constexpr Duration pause_after_failure = std::chrono::milliseconds{10};

    /// A refresh in flight.
    struct PendingRefresh {
        std::shared_ptr<Refreshable> lease;  // null: the outcome is ignored
        std::uint64_t id = 0;                // the request id that the lease knows
        protocol::NodeIndex node = 0;
    };

    /// A thread that waits until a lease has no refresh in flight. Lives on that thread's stack.
    struct DrainWaiter {
        const Refreshable& lease;
        const Answers answers;
        DrainWaiter* next;
        bool done = false;
    };

    /// Ends a poll when it goes out of scope, also after an exception.
    struct PollScope {
        PollScope(TimerQueue<Refreshable>& a, std::shared_ptr<Refreshable> k, TimePoint n)
            : timers{a}, lease{std::move(k)}, next{n} {}
        PollScope(const PollScope&) = delete;
        PollScope& operator=(const PollScope&) = delete;
        ~PollScope() { timers.end_poll(std::move(lease), next); }

        TimerQueue<Refreshable>& timers;
        std::shared_ptr<Refreshable> lease;
        std::optional<TimePoint> next;
    };

    /// Drives all leases as one state machine.
    struct State {
        State(std::shared_ptr<Transport> t, Clock& c)
            : transport{std::move(t)}, clock{c}, in_flight(transport->nodes()) {}

        void run() noexcept {
            Pump pump{*transport, clock, &wakeup};
            while (!stopping) {
                try {
                    if (has_drain_waiters) serve_drain_waiters(pump);
                    if (!pump.step_together(*this))
                        clock.sleep_until(wakeup, timers.begin_sleep(clock.now()));
                    pump.deliver_ready(*this);
                } catch (...) {
                    wakeup.wait_for(pause_after_failure);
                }
            }
        }

        // ---- removing a lease --------------------------------------------------------------------------

        /// Waits until the refresher's thread no longer uses `lease`.
        void drain(const Refreshable& lease, Answers answers) {
            std::unique_lock lock{mutex};
            DrainWaiter waiter{lease, transport->nodes() > 1 ? Answers::ignore : answers, drain_waiters};
            drain_waiters = &waiter;
            has_drain_waiters = true;
            wakeup.signal();
            drained.wait(lock, [&] { return waiter.done; });
        }

        void serve_drain_waiters(Pump& pump) {
            const std::lock_guard lock{mutex};
            for (DrainWaiter** each = &drain_waiters; *each != nullptr;) {
                if ((*each)->answers == Answers::ignore) withdraw_requests(pump, (*each)->lease);
                if (has_pending((*each)->lease)) {
                    each = &(*each)->next;
                } else {
                    (*each)->done = true;
                    *each = (*each)->next;
                }
            }
            has_drain_waiters = drain_waiters != nullptr;
            drained.notify_all();
        }

        [[nodiscard]] bool has_pending(const Refreshable& lease) const {
            return std::ranges::any_of(pending,
                                       [&](const auto& each) { return each.second.lease.get() == &lease; });
        }

        /// Withdraws the unsent refreshes of `lease`. The replies to those already sent will be ignored.
        void withdraw_requests(Pump& pump, const Refreshable& lease) {
            for (auto& [id, refresh] : pending) {
                if (refresh.lease.get() != &lease) continue;
                refresh.lease = nullptr;  // not the last owner: the drain waiter's thread is one too
                pump.withdraw(refresh.node, id);
            }
        }

        // ---- the state machine that Pump drives --------------------------------------------------------

        [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint now) {
            while (!stopping && !is_full()) {
                std::shared_ptr<Refreshable> due = timers.begin_poll(now);
                if (!due) break;
                if (auto request = poll(std::move(due), now)) return request;
            }
            return std::nullopt;
        }

        [[nodiscard]] std::optional<protocol::Request> poll(std::shared_ptr<Refreshable> due, TimePoint now) {
            PollScope scope{timers, std::move(due), saturating_add(now, pause_after_failure)};
            // Allocate first: nothing may throw once the request exists. An unused entry serves the next
            // request.
            PendingRefresh& refresh = pending[last_id + 1];
            auto request = scope.lease->next_refresh(now, busy);
            // With several nodes, poll again at once: refreshes that are due soon join this batch.
            const bool more = request && transport->nodes() > 1;
            scope.next = more ? now : scope.lease->next_refresh_at(now, busy);
            if (!request) return request;
            refresh = {scope.lease, std::exchange(request->id, ++last_id), request->node};
            if (++in_flight[request->node] == max_in_flight) busy.add(request->node);
            return request;
        }

        void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
            const auto found = pending.find(id);
            PendingRefresh refresh = std::move(found->second);
            pending.erase(found);
            --in_flight[node];
            busy.remove(node);
            if (!refresh.lease) return;
            // Counts as a poll, so that `forget` also waits for this call.
            timers.begin_poll_of(*refresh.lease);
            PollScope scope{timers, std::move(refresh.lease), now};
            scope.lease->on_outcome(node, refresh.id, outcome, now);
            scope.next = scope.lease->next_refresh_at(now, busy);
        }

        [[nodiscard]] TimePoint wake_at() {
            return is_full() ? (TimePoint::max)() : timers.begin_sleep(clock.now());
        }
        [[nodiscard]] bool awaits_outcomes() const { return !stopping; }
        void forget_requests() {}

        [[nodiscard]] bool is_full() const { return busy.size() == transport->nodes(); }

        std::shared_ptr<Transport> transport;
        Clock& clock;
        Wakeup wakeup;
        TimerQueue<Refreshable> timers;
        std::atomic<bool> stopping{false};
        // Used only by the thread:
        std::map<std::uint64_t, PendingRefresh> pending;
        std::uint64_t last_id = 0;
        std::vector<std::size_t> in_flight;  // by node
        kunci::detail::NodeSet busy;

        std::atomic<bool> has_drain_waiters{false};  // written with mutex held
        std::mutex mutex;
        DrainWaiter* drain_waiters = nullptr;  // a linked list; guarded by mutex, as are its elements
        Condition drained;
    };

    std::shared_ptr<State> state_;
    ThreadOnDemand thread_;
};

}  // namespace kunci::driver
