#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/silent_nodes.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/engine/protocol/send_window.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/lock_key.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kunci::driver {

/// Gives back in the background what nobody waits for: locks whose acquire was given up with an unknown outcome,
/// locks whose release got no answer, and tenures that have ended while a command of theirs may yet be executed.
/// It keeps trying for one TTL, after which the server has dropped the key anyway; but for a command that may still be under way,
/// no longer than one can be. Its thread lives only while
/// there is something to do. Thread-safe.
class BackgroundReleaser {
  public:
    /// Told of a lock that may have become free; not any more when the destructor has ended.
    using OnFree = std::function<void(const LockKey&)>;

    BackgroundReleaser(
        std::shared_ptr<Transport> transport, Clock& clock, Duration operation_timeout,
        OnFree on_free = [](const LockKey&) {})
        : state_{
              std::make_shared<State>(std::move(transport), clock, operation_timeout, std::move(on_free))} {}
    BackgroundReleaser(const BackgroundReleaser&) = delete;
    BackgroundReleaser& operator=(const BackgroundReleaser&) = delete;

    /// Lets every lease have one more try, as far as one operation timeout goes for all of them, then stops. Nobody waits so
    /// long for what locks nobody out.
    ~BackgroundReleaser() {
        state_->stop_by.store(saturating_add(state_->clock.now(), state_->operation_timeout));
        state_->wakeup.signal();
        thread_.join_unless_self();
    }

    /// In a forked child, instead of destroying it: it no longer keeps the connections alive.
    void leave_to_parent() noexcept { state_->transport = nullptr; }

    /// Takes over a tenure that has ended. If there can be no thread, the key is left to its TTL.
    void take(protocol::Lease lease) noexcept {
        try {
            const TimePoint now = state_->clock.now();
            lease.forget_requests();
            lease.release(now, saturating_add(now, lease.terms().ttl), true);
            const std::lock_guard lock{state_->mutex};
            if (state_->is_duplicate(lease, now)) return;
            state_->incoming.push_back(std::move(lease));
            state_->remember(state_->incoming.back(), now);
            if (!state_->running) {
                thread_.start([state = state_] { state->run(); });
                state_->running = true;
            }
        } catch (...) {  // NOLINT(bugprone-empty-catch): no memory or no thread; the TTL ends the key
        }
        state_->wakeup.signal();
    }

    /// The tenures of this key that have not been given back for certain, and may lock others out: for whoever cannot wait for
    /// that.
    [[nodiscard]] std::vector<protocol::Lease> unfinished(const LockKey& key) const {
        std::vector<protocol::Lease> found;
        if (state_->unfinished_count.load(std::memory_order_acquire) == 0) return found;
        const std::lock_guard lock{state_->mutex};
        for (auto each = state_->unfinished.lower_bound({std::string{key.view()}, {}});
             each != state_->unfinished.end() && each->first.first == key.view(); ++each) {
            const protocol::Lease& lease = each->second.lease;
            if (lease.remains().may_lock_others_out()) found.push_back(lease);
        }
        return found;
    }

  private:
    /// Echoes are a precaution, on a connection that others use, too: after each, so many times as long without.
    static constexpr int pause_per_echo = 4;
    /// But no more than this part of an operation timeout for each: after sixteen slow ones it still looks in time.
    static constexpr int pauses_per_operation_timeout = 16;
    /// A silent node is asked as often, and not seldom if its timeout is long.
    static constexpr Duration max_pause_of_silent_node = std::chrono::milliseconds{100};
    /// So many questions go out in one piece, so that what comes in meanwhile need not wait for all that there are.
    static constexpr std::size_t max_batch = 512;
    /// As many are kept for silent nodes alone: they lock nobody out, and a node can hang for long.
    static constexpr std::size_t most_for_silent_nodes = 1000;
    /// What the last try of those may take.
    static constexpr Duration last_try_of_minorities = std::chrono::milliseconds{50};

    /// The key and the token of a lease.
    using Name = std::pair<std::string, std::string>;
    [[nodiscard]] static Name name_of(const protocol::Lease& lease) {
        return {std::string{lease.key().view()}, std::string{lease.token()}};
    }

    /// A lease as it was taken over.
    struct UnfinishedLease {
        protocol::Lease lease;
        TimePoint at;
    };

    /// A release that has no answer yet.
    struct PendingRelease {
        protocol::Lease* lease;
        std::uint64_t id;  // that the lease knows
        TimePoint sent_at;
        bool is_echo;
    };

    /// The last one, before the thread ends.
    enum class Round { not_yet, started, done };

    /// All its leases, driven as one machine: who does not answer holds up nobody else.
    struct State {
        State(std::shared_ptr<Transport> t, Clock& c, Duration timeout, OnFree f)
            : transport{std::move(t)},
              clock{c},
              operation_timeout{timeout},
              on_free{std::move(f)},
              silent{(std::min)(timeout / pauses_per_operation_timeout, max_pause_of_silent_node)} {}

        void run() noexcept {
            Pump pump{*transport, clock, &wakeup};
            while (fetch()) {
                batch_size = 0;
                try {
                    pump.step_together(*this) ? pump.deliver_ready(*this) : sleep();
                } catch (...) {  // out of memory: the TTL ends the keys
                    in_flight.clear();
                    leases.clear();
                    next = leases.begin();
                    forget_all();
                }
            }
        }

        /// Adds what has come in. Returns false if there is nothing to do: then the thread must touch nothing any
        /// more, since another one may have been started.
        bool fetch() noexcept {
            const std::lock_guard lock{mutex};
            if (incoming.empty() && (leases.empty() || last_round == Round::done)) {
                running = false;
                return false;
            }
            if (stopping() && last_round == Round::not_yet) {
                for (auto& lease : leases) {
                    const TimePoint now = clock.now();
                    const TimePoint end = saturating_add(now, lease.terms().farewell_timeout());
                    lease.release(now, (std::min)(stop_by.load(), end), false);
                }
                last_round = Round::started;
                next = leases.begin();
            }
            add_incoming();
            return true;
        }

        /// With mutex held. Of several nodes, all leases have been asked for at once, so new ones go first. One node is asked for
        /// them in their order.
        void add_incoming() noexcept {
            if (incoming.empty()) return;
            const auto first_new = incoming.begin();
            const auto place = transport->nodes() > 1 ? next : leases.end();
            leases.splice(place, incoming);
            if (next == place) next = first_new;
        }

        // ---- as a machine ------------------------------------------------------------------------------

        [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint now) {
            if (next == leases.begin()) echoes = stopping() || now >= echo_from;
            if (now >= ends_at()) next = leases.end();
            const kunci::detail::NodeSet busy = paused(now);
            for (; next != leases.end(); ++next) {
                if (batch_size == max_batch || is_window_full()) return std::nullopt;
                const bool is_echo = next->only_echoes();
                if (is_echo && !echoes) continue;
                auto request = next->next_request(now, busy);
                if (!request) continue;
                in_flight.emplace(++last_id, PendingRelease{&*next, request->id, now, is_echo});
                silent.note_request(request->node, now);
                ++batch_size;
                request->id = last_id;
                return request;
            }
            drop_finished();
            next = leases.begin();
            return std::nullopt;
        }

        void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
            if (outcome.has_reply()) silent.note_answer(node, now);
            const auto found = in_flight.find(id);
            if (found == in_flight.end()) return;
            const PendingRelease sent = found->second;
            if (outcome.has_reply()) {
                window.note_answer(now - sent.sent_at, in_flight.size());
            } else {
                silent.note_silence(node, sent.sent_at);
                window.note_silence();
            }
            in_flight.erase(found);
            protocol::Lease& lease = *sent.lease;
            const bool had_answer = lease.only_echoes();
            const protocol::Verdict* verdict = lease.on_outcome(node, sent.id, outcome, now);
            if (sent.is_echo) {
                // Of several that were under way at once, each counts for the time that it took longer.
                const Duration took = now - (std::max)(sent.sent_at, last_echo_ended);
                echo_from = saturating_add((std::max)(echo_from, now), pause_after_echo(took));
                last_echo_ended = now;
            }
            // What the first answer does not find may have been released by a command that had no answer.
            const bool released = verdict != nullptr && verdict->answer == protocol::Verdict::Answer::yes;
            const bool has_answer = !had_answer && lease.only_echoes();
            if ((released || has_answer) && lease.may_free_the_lock() && !stopping()) on_free(lease.key());
        }

        [[nodiscard]] TimePoint wake_at() const {
            if (is_window_full()) return ends_at();                 // an outcome comes first
            if (next != leases.begin()) return (TimePoint::min)();  // there are more to be asked for
            TimePoint wake = ends_at();
            const TimePoint now = clock.now();
            const kunci::detail::NodeSet busy = paused(now);
            const TimePoint end_of_pause = silent.next_request_at(now);
            for (const auto& lease : leases) {
                TimePoint due = lease.wake_at(busy);
                if (end_of_pause < due) due = (std::max)(end_of_pause, lease.wake_at());
                wake = (std::min)(wake, lease.only_echoes() ? (std::max)(due, echo_from) : due);
            }
            return wake;
        }
        [[nodiscard]] bool awaits_outcomes() const { return !leases.empty() && clock.now() < ends_at(); }
        void forget_requests() {
            for (auto& lease : leases) lease.forget_requests();
            in_flight.clear();
        }

        /// Silent nodes that are not to be asked now. One that is alone holds up nobody else, and the last round is every lease's
        /// last chance.
        [[nodiscard]] kunci::detail::NodeSet paused(TimePoint now) const {
            if (transport->nodes() == 1 || stopping()) return {};
            return silent.paused(now);
        }

        /// Several nodes rest instead, one by one. The last round has no time to go slowly.
        [[nodiscard]] bool is_window_full() const {
            return transport->nodes() == 1 && !stopping() && in_flight.size() >= window.size();
        }

        [[nodiscard]] Duration pause_after_echo(Duration took) const {
            return (std::min)(pause_per_echo * took, operation_timeout / pauses_per_operation_timeout);
        }

        void sleep() {
            if (stopping()) {
                last_round = Round::done;
            } else if (!leases.empty()) {
                clock.sleep_until(wakeup, wake_at());
            }
        }

        void drop_finished() {
            std::set<const protocol::Lease*> dropped;
            for (auto each = leases.end(); each != leases.begin();) {  // the oldest first
                --each;
                const bool may_be_dropped =
                    leases.size() > most_for_silent_nodes && each->remains().are_only_on(silent.all());
                if (each->phase() != protocol::Lease::Phase::over && !may_be_dropped) continue;
                forget(*each);
                dropped.insert(&*each);
                each = leases.erase(each);
            }
            if (dropped.empty()) return;
            std::erase_if(in_flight, [&](const auto& item) { return dropped.contains(item.second.lease); });
        }

        /// With mutex held.
        void remember(const protocol::Lease& lease, TimePoint now) {
            unfinished.insert_or_assign(name_of(lease), UnfinishedLease{lease, now});
            unfinished_count.store(unfinished.size(), std::memory_order_release);
        }

        /// With mutex held. A caller that repeats a failed release in a loop hands in the same tenure each time.
        [[nodiscard]] bool is_duplicate(const protocol::Lease& lease, TimePoint now) const {
            const auto found = unfinished.find(name_of(lease));
            if (found == unfinished.end() || now - found->second.at >= operation_timeout) return false;
            const kunci::detail::Traces known = found->second.lease.remains().traces();
            const kunci::detail::Traces given = lease.remains().traces();
            return known.absent == given.absent && known.in_doubt == given.in_doubt &&
                   known.asked_again == given.asked_again;
        }

        void forget(const protocol::Lease& lease) {
            const std::lock_guard lock{mutex};
            unfinished.erase(name_of(lease));
            unfinished_count.store(unfinished.size(), std::memory_order_release);
        }

        void forget_all() noexcept {
            const std::lock_guard lock{mutex};
            unfinished.clear();
            unfinished_count.store(0, std::memory_order_release);
        }

        /// When the thread ends, done or not.
        [[nodiscard]] TimePoint ends_at() const {
            const TimePoint last = stop_by.load();
            const auto may_lock_others_out = [](const protocol::Lease& lease) {
                return lease.remains().may_lock_others_out();
            };
            if (!stopping() || std::ranges::any_of(leases, may_lock_others_out)) return last;
            return (std::min)(last, last - operation_timeout + last_try_of_minorities);
        }

        [[nodiscard]] bool stopping() const { return stop_by.load() != (TimePoint::max)(); }

        std::shared_ptr<Transport> transport;
        Clock& clock;
        const Duration operation_timeout;
        const OnFree on_free;
        Wakeup wakeup;
        std::atomic<TimePoint> stop_by{(TimePoint::max)()};
        // The thread's own:
        std::list<protocol::Lease> leases;
        std::list<protocol::Lease>::iterator next = leases.begin();  // the one to be asked
        std::map<std::uint64_t, PendingRelease> in_flight;           // by the id that the pump knows
        std::uint64_t last_id = 0;
        std::size_t batch_size = 0;
        SilentNodes silent;
        protocol::SendWindow window{operation_timeout / pauses_per_operation_timeout};
        bool echoes = false;  // they are due in this round
        TimePoint echo_from = (TimePoint::min)();
        TimePoint last_echo_ended = (TimePoint::min)();
        Round last_round = Round::not_yet;

        std::atomic<std::size_t> unfinished_count{0};
        std::mutex mutex;
        std::map<Name, UnfinishedLease> unfinished;  // guarded by mutex
        std::list<protocol::Lease> incoming;         // guarded by mutex
        bool running = false;                        // guarded by mutex
    };

    std::shared_ptr<State> state_;
    BackgroundThread thread_;  // guarded by state_->mutex until the destructor
};

}  // namespace kunci::driver
