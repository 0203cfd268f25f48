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
    class Kept : public TimerQueue<Kept>::Entry {
      public:
        Kept() = default;
        Kept(const Kept&) = delete;
        Kept& operator=(const Kept&) = delete;
        virtual ~Kept() = default;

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
    void keep(std::shared_ptr<Kept> kept, TimePoint at) {
        thread_.start_once(state_);
        if (state_->timers.add(std::move(kept), at)) wake();
    }

    /// Asks `kept` for its next refresh now, since that was brought forward.
    void look_now(const Kept& kept) {
        if (state_->timers.bring_forward(kept)) wake();
    }

    /// Has the thread look at the clock: it may have overslept.
    void wake() { state_->wakeup.signal(); }

    /// What `forget` does about refreshes that were sent and have no answer yet.
    enum class Answers { await, ignore };

    /// When it returns, no refresh of `kept` will ever be sent, and nothing of it is used here any more. `has_requests`: whether
    /// any has no outcome yet; there can be no new ones, since the tenure is over. With several nodes answers are ignored,
    /// since some may be dead. With a connection that can only execute, the thread comes to it after its present command.
    void forget(const Kept& kept, bool has_requests, Answers answers) {
        state_->timers.forget(kept);
        if (has_requests) state_->see_off(kept, answers);
    }

  private:
    /// So many refreshes are under way at one node. Each has its deadline: if all that are due after an outage went out at once,
    /// the last ones would be late.
    static constexpr std::size_t most_under_way = 512;
    /// For want of memory, perhaps not for long.
    static constexpr Duration rest_after_failure = std::chrono::milliseconds{10};

    /// A refresh without an outcome.
    struct Question {
        std::shared_ptr<Kept> kept;  // null: nobody waits for it
        std::uint64_t id = 0;        // that it knows
        protocol::NodeIndex node = 0;
    };

    /// Somebody who waits until nothing of a lease is under way any more; on his stack.
    struct DrainWaiter {
        const Kept& kept;
        const Answers answers;
        DrainWaiter* next;
        bool over = false;
    };

    /// A look that has begun; it ends in whatever way.
    struct Look {
        Look(TimerQueue<Kept>& a, std::shared_ptr<Kept> k, TimePoint n)
            : timers{a}, kept{std::move(k)}, next{n} {}
        Look(const Look&) = delete;
        Look& operator=(const Look&) = delete;
        ~Look() { timers.end_look(std::move(kept), next); }

        TimerQueue<Kept>& timers;
        std::shared_ptr<Kept> kept;
        std::optional<TimePoint> next;
    };

    /// All leases, driven as one machine.
    struct State {
        State(std::shared_ptr<Transport> t, Clock& c)
            : transport{std::move(t)}, clock{c}, under_way(transport->nodes()) {}

        void run() noexcept {
            Pump pump{*transport, clock, &wakeup};
            while (!stopping) {
                try {
                    if (somebody_leaves) see_off_all(pump);
                    if (!pump.step_together(*this))
                        clock.sleep_until(wakeup, timers.begin_sleep(clock.now()));
                    pump.take_what_has_come(*this);
                } catch (...) {
                    wakeup.wait_for(rest_after_failure);
                }
            }
        }

        // ---- ending it ---------------------------------------------------------------------------------

        /// Returns when the thread has done with `kept`.
        void see_off(const Kept& kept, Answers answers) {
            std::unique_lock lock{mutex};
            DrainWaiter mine{kept, transport->nodes() > 1 ? Answers::ignore : answers, farewells};
            farewells = &mine;
            somebody_leaves = true;
            wakeup.signal();
            seen_off.wait(lock, [&] { return mine.over; });
        }

        void see_off_all(Pump& pump) {
            const std::lock_guard lock{mutex};
            for (DrainWaiter** each = &farewells; *each != nullptr;) {
                if ((*each)->answers == Answers::ignore) take_back(pump, (*each)->kept);
                if (has_questions((*each)->kept)) {
                    each = &(*each)->next;
                } else {
                    (*each)->over = true;
                    *each = (*each)->next;
                }
            }
            somebody_leaves = farewells != nullptr;
            seen_off.notify_all();
        }

        [[nodiscard]] bool has_questions(const Kept& kept) const {
            return std::ranges::any_of(questions,
                                       [&](const auto& each) { return each.second.kept.get() == &kept; });
        }

        /// What was sent is answered to nobody.
        void take_back(Pump& pump, const Kept& kept) {
            for (auto& [id, question] : questions) {
                if (question.kept.get() != &kept) continue;
                question.kept = nullptr;  // not the last owner, who waits
                pump.withdraw(question.node, id);
            }
        }

        // ---- as a machine ------------------------------------------------------------------------------

        [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint now) {
            while (!stopping && !is_full()) {
                std::shared_ptr<Kept> due = timers.begin_look(now);
                if (!due) break;
                if (auto request = look_at(std::move(due), now)) return request;
            }
            return std::nullopt;
        }

        [[nodiscard]] std::optional<protocol::Request> look_at(std::shared_ptr<Kept> due, TimePoint now) {
            Look look{timers, std::move(due), saturating_add(now, rest_after_failure)};
            // First, since nothing may fail behind the request. One that is not needed is there for the next.
            Question& question = questions[last_id + 1];
            auto request = look.kept->next_refresh(now, busy);
            // Of several nodes, those that are due soon go along.
            const bool more = request && transport->nodes() > 1;
            look.next = more ? now : look.kept->next_refresh_at(now, busy);
            if (!request) return request;
            question = {look.kept, std::exchange(request->id, ++last_id), request->node};
            if (++under_way[request->node] == most_under_way) busy.add(request->node);
            return request;
        }

        void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
            const auto found = questions.find(id);
            Question question = std::move(found->second);
            questions.erase(found);
            --under_way[node];
            busy.remove(node);
            if (!question.kept) return;
            // So that who forgets it waits for this, too.
            timers.begin_look_at(*question.kept);
            Look look{timers, std::move(question.kept), now};
            look.kept->on_outcome(node, question.id, outcome, now);
            look.next = look.kept->next_refresh_at(now, busy);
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
        TimerQueue<Kept> timers;
        std::atomic<bool> stopping{false};
        // The thread's own:
        std::map<std::uint64_t, Question> questions;
        std::uint64_t last_id = 0;
        std::vector<std::size_t> under_way;  // by node
        kunci::detail::NodeSet busy;

        std::atomic<bool> somebody_leaves{false};  // written with mutex held
        std::mutex mutex;
        DrainWaiter* farewells = nullptr;  // guarded by mutex, as are those it leads to
        Condition seen_off;
    };

    std::shared_ptr<State> state_;
    ThreadOnDemand thread_;
};

}  // namespace kunci::driver
