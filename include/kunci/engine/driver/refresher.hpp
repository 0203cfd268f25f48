#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/condition.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/timer_queue.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/requests.hpp>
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

/// Keeps leases alive: one thread for any number of them, started by the first. It sends together what is due together, waits for
/// all answers at once, and runs no code of the application; so what hangs for one lease delays no other. Only where the
/// connection cannot submit, it sends one refresh after the other, and then it is for one lease. Thread-safe.
///
/// A new lease wakes the thread only if it is due before all others.
class Refresher {
  public:
    /// A lease that is kept alive. Thread-safe; none of its functions waits for anything.
    class Refreshable : public TimerQueue<Refreshable>::Entry {
      public:
        Refreshable() = default;
        Refreshable(const Refreshable&) = delete;
        Refreshable& operator=(const Refreshable&) = delete;
        virtual ~Refreshable() = default;

        /// The next refresh to send, if one is due. `busy`: nodes that are to be left alone for now.
        [[nodiscard]] virtual std::optional<protocol::Request> next_refresh(TimePoint now,
                                                                            kunci::detail::NodeSet busy) = 0;
        /// What became of one.
        virtual void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                                TimePoint now) noexcept = 0;
        /// When to ask for the next one; nothing if there will be none.
        [[nodiscard]] virtual std::optional<TimePoint> next_refresh_at(
            TimePoint now, kunci::detail::NodeSet busy) noexcept = 0;
    };
    using Kept = Refreshable;  // the name that tests/benchmark/registering.hpp uses

    Refresher(std::shared_ptr<Transport> transport, Clock& clock)
        : state_{std::make_shared<State>(std::move(transport), clock)} {}
    Refresher(const Refresher&) = delete;
    Refresher& operator=(const Refresher&) = delete;
    /// REQUIRES: it was told to forget everything.
    ~Refresher() {
        if (!thread_.is_of_this_process()) return;  // the parent's: a forked child has no such thread
        state_->stopping = true;
        state_->wakeup.signal();
        thread_.join_unless_self();
    }

    /// In a forked child, instead of destroying it: it no longer keeps the connections alive.
    void leave_to_parent() noexcept { state_->transport = nullptr; }

    /// Refreshes `kept` from `at` on. Throws `std::system_error` if the thread cannot be started.
    void keep(std::shared_ptr<Refreshable> lease, TimePoint at) {
        thread_.start_once(state_);
        if (state_->timers.add(std::move(lease), at)) wake();
    }

    /// Asks `kept` for its next refresh now, since that was brought forward.
    void poll_now(const Refreshable& lease) {
        if (state_->timers.bring_forward(lease)) wake();
    }

    /// Has the thread look at the clock: it may have overslept.
    void wake() { state_->wakeup.signal(); }

    /// What `forget` does about refreshes that were sent and have no answer yet.
    enum class Answers { await, ignore };

    /// When it returns, no refresh of `kept` will ever be sent, and nothing of it is used here any more. `has_requests`: whether
    /// any has no outcome yet; there can be no new ones, since the tenure is over. With several nodes answers are ignored,
    /// since some may be dead. With a connection that can only execute, the thread comes to it after its present command.
    void forget(const Refreshable& lease, bool has_requests, Answers answers) {
        state_->timers.cancel_and_wait(lease);
        if (has_requests) state_->drain(lease, answers);
    }

  private:
    /// So many refreshes are under way at one node. Each has its deadline: if all that are due after an outage went out at once,
    /// the last ones would be late.
    static constexpr std::size_t max_in_flight = 512;
    /// For want of memory, perhaps not for long.
    static constexpr Duration pause_after_failure = std::chrono::milliseconds{10};

    /// A refresh without an outcome.
    struct PendingRefresh {
        std::shared_ptr<Refreshable> lease;  // null: nobody waits for it
        std::uint64_t id = 0;                // that it knows
        protocol::NodeIndex node = 0;
    };

    /// Somebody who waits until nothing of a lease is under way any more; on his stack.
    struct DrainWaiter {
        const Refreshable& lease;
        const Answers answers;
        DrainWaiter* next;
        bool done = false;
    };

    /// A look that has begun; it ends in whatever way.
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

    /// All leases, driven as one machine.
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

        // ---- ending it ---------------------------------------------------------------------------------

        /// Returns when the thread has done with `kept`.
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

        /// What was sent is answered to nobody.
        void withdraw_requests(Pump& pump, const Refreshable& lease) {
            for (auto& [id, refresh] : pending) {
                if (refresh.lease.get() != &lease) continue;
                refresh.lease = nullptr;  // not the last owner, who waits
                pump.withdraw(refresh.node, id);
            }
        }

        // ---- as a machine ------------------------------------------------------------------------------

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
            // First, since nothing may fail behind the request. One that is not needed is there for the next.
            PendingRefresh& refresh = pending[last_id + 1];
            auto request = scope.lease->next_refresh(now, busy);
            // Of several nodes, those that are due soon go along.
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
            // So that who forgets it waits for this, too.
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
        // The thread's own:
        std::map<std::uint64_t, PendingRefresh> pending;
        std::uint64_t last_id = 0;
        std::vector<std::size_t> in_flight;  // by node
        kunci::detail::NodeSet busy;

        std::atomic<bool> has_drain_waiters{false};  // written with mutex held
        std::mutex mutex;
        DrainWaiter* drain_waiters = nullptr;  // guarded by mutex, as are those it leads to
        Condition drained;
    };

    std::shared_ptr<State> state_;
    ThreadOnDemand thread_;
};

}  // namespace kunci::driver
