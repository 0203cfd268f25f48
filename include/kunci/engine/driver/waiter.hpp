#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/rare_text.hpp>
#include <kunci/engine/driver/background_releaser.hpp>
#include <kunci/engine/driver/notify.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/driver/waiting_room.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace kunci::driver {

/// Runs one thread's acquisition to its end. The waiter either polls the lock itself or relies on the polls
/// of other waiters. For use by that thread only.
class Waiter {
  public:
    /// The parts of the client that a waiter uses.
    struct Context {
        Transport& transport;
        Clock& clock;
        const ClientOptions& options;
        BackgroundReleaser& releaser;
        WaitingRoom& room;
    };

    /// `lease` is the lease that `acquisition` drives.
    Waiter(Context context, protocol::Acquisition& acquisition, protocol::Lease& lease)
        : context_{context},
          acquisition_{acquisition},
          lease_{lease},
          key_{lease.key()},
          seat_{context.room, key_.view(), acquisition, wakeup_} {}

    /// Returns why the nodes cannot form a quorum, if that ended the wait. Otherwise returns an empty text.
    [[nodiscard]] kunci::detail::RareText run(const std::stop_token& cancel) {
        const std::stop_callback wake_on_cancel{cancel, [this] { wakeup_.signal(); }};
        // Read before the first try: a lease that is released by the time of a refusal may have caused it.
        unfinished_ = context_.releaser.unfinished(key_);
        // A waiter that those leases might lock out must send a try of its own to find out.
        if (unfinished_.empty() && acquisition_.can_wait_for_others()) seat_.take_behind_others(acquisition_);
        while (is_pending()) {
            // A poll starts only when the line allows it. The other waiters rely on it, so they must know.
            const bool due = acquisition_.is_polling() || seat_.brief(acquisition_);
            if (cancel.stop_requested()) {
                acquisition_.cancel();
                break;
            }
            const bool busy = due && pump_.step(acquisition_, &cancel);
            if (acquisition_.take_end_of_poll()) {
                on_poll_ended(cancel);
            } else if (!busy && is_pending()) {
                sleep();
            }
        }
        pump_.conclude(acquisition_);
        return std::move(misfit_);
    }

  private:
    [[nodiscard]] bool is_pending() const { return acquisition_.result() == protocol::LeaseTry::pending; }

    /// Handles the end of a poll.
    void on_poll_ended(const std::stop_token& cancel) {
        // A waiter stays out of the line if its first try succeeded or if it does not wait.
        if (seat_.taken() || (is_pending() && !acquisition_.once())) {
            if (const auto poll = acquisition_.take_poll_result()) seat_.share(*poll);
        }
        if (acquisition_.refused_at_first()) note_unfinished();  // before this round joins those leases
        if (context_.transport.nodes() > 1) leave_round(cancel);
        const bool may_be_free = acquisition_.refused_at_first() && release_unfinished(cancel);
        if (may_be_free) {
            context_.room.call(key_.view());
            // A waiter in the line waits for its turn.
            if (!seat_.taken()) acquisition_.ask_once_more(context_.clock.now());
        }
        if (acquisition_.take_trouble()) notify_trouble();
    }

    /// Ends a round on several nodes. If it failed, the keys that some nodes granted are released at once, so
    /// that they block no client's next round. The next round gets a new token, because a released token must
    /// never be used again.
    void leave_round(const std::stop_token& cancel) {
        pump_.conclude(acquisition_);
        misfit_ = context_.transport.misfit();
        if (acquisition_.result() == protocol::LeaseTry::granted) return;
        if (!misfit_.empty()) acquisition_.cancel();
        if (lease_.owes_a_release(protocol::HolderIs::unaware)) release_round(cancel);
        lease_.renew(kunci::detail::RandomToken{context_.options.label}.view());
    }

    /// Releases the keys of a failed round, on this thread if the next round follows at once. That round's
    /// commands then follow the releases on the same connections. On a busy machine the background releaser
    /// could be too late, and the round would find the old keys. A quorum has just replied, so the release
    /// takes one round trip.
    void release_round(const std::stop_token& cancel) {
        protocol::Lease round = lease_;
        if (is_pending() && lease_.vote_was_split()) {
            const TimePoint now = context_.clock.now();
            round.release(now, saturating_add(now, context_.options.operation_timeout), false);
            Pump{context_.transport, context_.clock, &wakeup_}.run(round, &cancel);
            if (!round.owes_a_release(protocol::HolderIs::unaware)) return;
        }
        context_.releaser.take(std::move(round));
    }

    void sleep() {
        if (acquisition_.waiting() && !acquisition_.once() && !std::exchange(notified_waiting_, true)) {
            notify(context_.options.observer, event(Event::Kind::waiting));
            return;  // the observer may have been slow, or may have forked
        }
        context_.clock.sleep_until(wakeup_, acquisition_.wake_at());
    }

    /// Adds the leases on this key that the background releaser has received since the acquire began.
    void note_unfinished() {
        for (protocol::Lease& added : context_.releaser.unfinished(key_)) {
            const bool known = std::ranges::any_of(
                unfinished_, [&](const protocol::Lease& each) { return each.token() == added.token(); });
            if (!known) unfinished_.push_back(std::move(added));
        }
    }

    /// Releases this client's unfinished leases on the key now, so that the client does not lock itself out
    /// until the background releaser gets to them. Takes at most one operation timeout in total, and ends
    /// with the wait. Returns whether the servers confirmed the release of at least one lease.
    [[nodiscard]] bool release_unfinished(const std::stop_token& cancel) {
        const Deadline deadline = (std::min)(
            acquisition_.ends_at(), saturating_add(context_.clock.now(), context_.options.operation_timeout));
        bool answered = false;
        for (protocol::Lease& lease : unfinished_) {
            const TimePoint now = context_.clock.now();
            if (now >= deadline) break;
            lease.forget_requests();
            lease.release(now, deadline, false);
            Pump{context_.transport, context_.clock, &wakeup_}.run(lease, &cancel);
            answered |= lease.release_is_certain();
        }
        return answered;
    }

    void notify_trouble() const {
        if (context_.options.observer == nullptr) return;
        const protocol::Verdict& verdict = acquisition_.report().verdict();
        const std::string words = protocol::words_of(verdict, addresses_of(context_.transport));
        Event trouble = event(Event::Kind::trouble);
        trouble.error = make_error_code(verdict.code);
        trouble.detail = words;
        notify(context_.options.observer, trouble);
    }

    [[nodiscard]] Event event(Event::Kind kind) const {
        return {.kind = kind,
                .key = key_.view(),
                .attempts = acquisition_.attempts(),
                .waited = context_.clock.now() - acquisition_.retry_policy().started};
    }

    const Context context_;
    protocol::Acquisition& acquisition_;
    protocol::Lease& lease_;
    const LockKey& key_;
    std::vector<protocol::Lease> unfinished_;
    kunci::detail::RareText misfit_;
    bool notified_waiting_ = false;
    Wakeup wakeup_;
    Pump pump_{context_.transport, context_.clock, &wakeup_};
    WaitingRoom::Seat seat_;
};

}  // namespace kunci::driver
