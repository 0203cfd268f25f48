#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/quorum/silent_nodes.hpp>
#include <kunci/engine/protocol/send_window.hpp>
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

/// Releases leases in the background, when no caller waits for the release. It takes over:
/// - a lease whose acquire was given up with an unknown outcome,
/// - a lease whose release got no reply,
/// - a tenure that has ended while one of its commands may still be executed.
///
/// It retries for one TTL, after which the key has expired anyway. An "echo" is a release that is repeated
/// after its reply, in case an earlier command arrives late. Echoes also stop once no such command can arrive
/// any more.
///
/// Its thread exists only while there is work. Thread-safe.
class BackgroundReleaser {
  public:
    /// Called with the key of a lock that may have become free. Never called after the destructor returns.
    using OnFree = std::function<void(const LockKey&)>;

    BackgroundReleaser(
        std::shared_ptr<Transport> transport, Clock& clock, Duration operation_timeout,
        OnFree on_free = [](const LockKey&) {})
        : state_{
              std::make_shared<State>(std::move(transport), clock, operation_timeout, std::move(on_free))} {}
    BackgroundReleaser(const BackgroundReleaser&) = delete;
    BackgroundReleaser& operator=(const BackgroundReleaser&) = delete;

    /// Gives every lease one more try, then stops. All tries together take at most one operation timeout. The
    /// limit is `last_try_of_minorities` if no lease can lock other clients out.
    ~BackgroundReleaser() {
        state_->stop_by.store(saturating_add(state_->clock.now(), state_->operation_timeout));
        state_->wakeup.signal();
        thread_.join_unless_self();
    }

    /// Called in a forked child instead of the destructor. Drops the reference to the connections.
    void leave_to_parent() noexcept { state_->transport = nullptr; }

    /// Takes over a tenure that has ended. If no thread can be started, the key is left to expire.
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
        } catch (...) {  // NOLINT(bugprone-empty-catch): no memory or no thread; the key will expire
        }
        state_->wakeup.signal();
    }

    /// Returns the leases of `key` that may still lock other clients out, because their release is not
    /// confirmed. For a caller that cannot wait for the background thread.
    [[nodiscard]] std::vector<protocol::Lease> unfinished(const LockKey& key) const {
        std::vector<protocol::Lease> found;
        if (state_->unfinished_count.load(std::memory_order_acquire) == 0) return found;
        const std::lock_guard lock{state_->mutex};
        for (auto each = state_->unfinished.lower_bound({std::string{key.view()}, {}});
             each != state_->unfinished.end() && each->first.first == key.view(); ++each) {
            const protocol::Lease& lease = each->second.lease;
            if (lease.may_lock_others_out()) found.push_back(lease);
        }
        return found;
    }

  private:
    /// After an echo, echoes pause for this multiple of the time that it took. They are only a precaution,
    /// and callers share the connection.
    static constexpr int pause_per_echo = 4;
    /// Caps each such pause at this fraction of the operation timeout. So even sixteen slow echoes delay the
    /// next one by at most one timeout.
    static constexpr int pauses_per_operation_timeout = 16;
    /// The pause between two requests to a silent node is the same fraction, but at most this long.
    static constexpr Duration max_pause_of_silent_node = std::chrono::milliseconds{100};
    /// The most requests sent in one batch, so that a new lease need not wait behind all the others.
    static constexpr std::size_t max_batch = 512;
    /// Above this many leases, those that remain only on silent nodes are dropped. They lock no client out,
    /// and a node can hang for a long time.
    static constexpr std::size_t most_for_silent_nodes = 1000;
    /// How long the destructor waits if no lease can lock other clients out.
    static constexpr Duration last_try_of_minorities = std::chrono::milliseconds{50};

    /// The key and the token of a lease.
    using Name = std::pair<std::string, std::string>;
    [[nodiscard]] static Name name_of(const protocol::Lease& lease) {
        return {std::string{lease.key().view()}, std::string{lease.token()}};
    }

    /// A copy of a lease as `take` received it, and the time of that call.
    struct UnfinishedLease {
        protocol::Lease lease;
        TimePoint at;
    };

    /// A release request in flight.
    struct PendingRelease {
        protocol::Lease* lease;
        std::uint64_t id;  // the request id that the lease knows
        TimePoint sent_at;
        bool is_echo;
    };

    /// The state of the last round of releases, which the destructor starts.
    enum class Round { not_yet, started, done };

    /// Drives all leases as one state machine, so that a node that does not reply delays no other node.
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
                } catch (...) {  // out of memory: the keys will expire
                    in_flight.clear();
                    leases.clear();
                    next = leases.begin();
                    forget_all();
                }
            }
        }

        /// Takes in the new leases. Returns false if there is no work. The thread must then touch nothing
        /// more, because another thread may have been started.
        bool fetch() noexcept {
            const std::lock_guard lock{mutex};
            if (incoming.empty() && (leases.empty() || last_round == Round::done)) {
                running = false;
                return false;
            }
            if (stopping() && last_round == Round::not_yet) {
                for (auto& lease : leases) {
                    const TimePoint now = clock.now();
                    const TimePoint end = saturating_add(now, lease.terms().destructor_timeout());
                    lease.release(now, (std::min)(stop_by.load(), end), false);
                }
                last_round = Round::started;
                next = leases.begin();
            }
            add_incoming();
            return true;
        }

        /// With several nodes new leases go first, because the requests of the older ones were all sent at
        /// once. With one node leases keep their order. REQUIRES: `mutex` is held.
        void add_incoming() noexcept {
            if (incoming.empty()) return;
            const auto first_new = incoming.begin();
            const auto place = transport->nodes() > 1 ? next : leases.end();
            leases.splice(place, incoming);
            if (next == place) next = first_new;
        }

        // ---- the state machine that Pump drives --------------------------------------------------------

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
                // Echoes that overlap must not count the same time twice.
                const Duration took = now - (std::max)(sent.sent_at, last_echo_ended);
                echo_from = saturating_add((std::max)(echo_from, now), pause_after_echo(took));
                last_echo_ended = now;
            }
            // The lock may be free even if the first reply found no key: an earlier command that got no reply
            // may have released it.
            const bool released = verdict != nullptr && verdict->answer == protocol::Verdict::Answer::yes;
            const bool has_answer = !had_answer && lease.only_echoes();
            if ((released || has_answer) && lease.may_free_the_lock() && !stopping()) on_free(lease.key());
        }

        [[nodiscard]] TimePoint wake_at() const {
            if (is_window_full()) return ends_at();                 // wait for an outcome first
            if (next != leases.begin()) return (TimePoint::min)();  // the round has more leases to send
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

        /// Returns the silent nodes that get no request now. A single node is never paused, because it delays
        /// no other node. No node is paused in the last round, which is every lease's last chance.
        [[nodiscard]] kunci::detail::NodeSet paused(TimePoint now) const {
            if (transport->nodes() == 1 || stopping()) return {};
            return silent.paused(now);
        }

        /// The window applies to a single node only; several nodes are paused individually instead. The last
        /// round ignores the window, because its time is short.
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
                    leases.size() > most_for_silent_nodes && each->remains_only_on(silent.all());
                if (each->phase() != protocol::Lease::Phase::over && !may_be_dropped) continue;
                forget(*each);
                dropped.insert(&*each);
                each = leases.erase(each);
            }
            if (dropped.empty()) return;
            std::erase_if(in_flight, [&](const auto& item) { return dropped.contains(item.second.lease); });
        }

        /// REQUIRES: `mutex` is held.
        void remember(const protocol::Lease& lease, TimePoint now) {
            unfinished.insert_or_assign(name_of(lease), UnfinishedLease{lease, now});
            unfinished_count.store(unfinished.size(), std::memory_order_release);
        }

        /// Whether `take` received this lease, in the same state, within the last operation timeout. That
        /// happens when a caller retries a failed release in a loop. REQUIRES: `mutex` is held.
        [[nodiscard]] bool is_duplicate(const protocol::Lease& lease, TimePoint now) const {
            const auto found = unfinished.find(name_of(lease));
            if (found == unfinished.end() || now - found->second.at >= operation_timeout) return false;
            const kunci::detail::Traces known = found->second.lease.traces();
            const kunci::detail::Traces given = lease.traces();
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

        /// Returns when the thread must exit, even if work is left.
        [[nodiscard]] TimePoint ends_at() const {
            const TimePoint last = stop_by.load();
            const auto may_lock_others_out = [](const protocol::Lease& lease) {
                return lease.may_lock_others_out();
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
        // Used only by the thread:
        std::list<protocol::Lease> leases;
        std::list<protocol::Lease>::iterator next = leases.begin();  // the next lease to send for
        std::map<std::uint64_t, PendingRelease> in_flight;           // by the id given to the pump
        std::uint64_t last_id = 0;
        std::size_t batch_size = 0;
        protocol::SilentNodes silent;
        protocol::SendWindow window{operation_timeout / pauses_per_operation_timeout};
        bool echoes = false;  // whether echoes are due in this round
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
