#pragma once

#include <kunci/detail/algo.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/rare_text.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/queue/channel.hpp>
#include <kunci/engine/protocol/queue/queue_entry.hpp>
#include <kunci/engine/protocol/queue/queue_news.hpp>
#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::protocol {

/// Decides what a waiter does between the polls of its `Acquisition`: when it joins the line of other waiters,
/// and what it gives back before it polls again. It uses no clock, thread or socket. Not thread-safe.
///
/// The driver calls `begin`, and then drives the acquisition. After each poll it calls `end_poll`. While that
/// or `end_release` returns a lease, it drives that lease to its end and calls `end_release`. Between two polls
/// it calls `hear_from_queue` each time it wakes. It calls `end` however the wait ends.
class Wait {
  public:
    /// What a wait needs from the task that runs it. No function may block.
    class Owner {
      public:
        /// See `OwedReleases::blocking`.
        [[nodiscard]] virtual std::vector<Lease> unfinished_releases() = 0;
        /// Leaves to the background what a failed round still owes.
        virtual void give_back(Lease& round) = 0;

        /// Joins the `WaitingLine` of the lock, if it has other waiters.
        virtual void join_line_behind_others() = 0;
        [[nodiscard]] virtual bool is_in_line() const = 0;
        /// Passes `poll` to the line, and joins the line first if necessary.
        virtual void share(const PollResult& poll) = 0;
        /// See `WaitingLine::call`.
        virtual void call_first_in_line() = 0;

        /// Returns the news for the waiter with this token. The first call starts the subscription.
        [[nodiscard]] virtual QueueNews queue_news(std::string_view token) = 0;
        virtual void report(const QueueTrouble& trouble) = 0;
        /// Leaves to the background the removal of an entry or a reservation.
        virtual void leave_queue(const QueueEntry::Trace& trace) noexcept = 0;

        /// Why the nodes cannot form a quorum, or "".
        [[nodiscard]] virtual std::string why_no_quorum() = 0;
        [[nodiscard]] virtual kunci::detail::RandomToken new_token() = 0;

      protected:
        ~Owner() = default;
    };

    /// `lease` is the lease that `acquisition` drives. All arguments must outlive this.
    Wait(Owner& owner, Acquisition& acquisition, Lease& lease)
        : owner_{owner}, acquisition_{acquisition}, lease_{lease} {}

    /// Call before the first poll.
    void begin() {
        // Read before the first try: a lease that is released by the time of a refusal may have caused it.
        unfinished_ = owner_.unfinished_releases();
        // A waiter that those leases might lock out must send a try of its own to find out.
        if (algo::all_of(unfinished_, is_entry_on_redlock) && acquisition_.can_wait_for_others())
            owner_.join_line_behind_others();
    }

    void hear_from_queue(TimePoint now) {
        is_listening_ = is_listening_ || acquisition_.wants_queue();
        if (is_listening_) acquisition_.hear_from_queue(news(), now);
    }

    /// Gives up the waiter's place in the server's queue.
    void end() noexcept {
        if (const auto trace = acquisition_.queue_entry().leave()) owner_.leave_queue(*trace);
    }

    /// Call when a poll has ended, and its remaining requests are forgotten. Returns a lease whose release
    /// the driver must run now, or null.
    [[nodiscard]] Lease* end_poll(TimePoint now) {
        if (const auto trouble = acquisition_.queue_entry().take_trouble()) owner_.report(*trouble);
        // A waiter stays out of the line if its first try succeeded or if it does not wait.
        if (owner_.is_in_line() || (goes_on() && !acquisition_.once())) {
            if (const auto poll = acquisition_.take_poll_result()) owner_.share(*poll);
        }
        if (acquisition_.refused_at_first()) note_unfinished();  // before this round joins those leases
        if (lease_.tries_in_rounds() && leave_round(now)) return &*round_;
        return release_unfinished(now);
    }

    /// Call when the release of the returned lease has ended or was cancelled. Returns the next, or null.
    [[nodiscard]] Lease* end_release(TimePoint now) {
        if (round_) {
            end_round();
            return release_unfinished(now);
        }
        may_be_free_ |= unfinished_[next_unfinished_++].release_is_certain();
        return release_next_unfinished(now);
    }

    /// Until when a cancelled waiter that need not block awaits the outcomes in flight. They tell what it must
    /// release, and so save the echoes. A Redlock waits briefly, because its keys on the other nodes wait too.
    [[nodiscard]] static TimePoint last_outcomes_by(TimePoint cancelled_at, const LeaseTerms& terms) {
        constexpr Duration for_slow_nodes = std::chrono::milliseconds{50};
        return saturating_add(cancelled_at,
                              terms.nodes > 1 ? for_slow_nodes : background_timeout(terms.operation_timeout));
    }

    [[nodiscard]] bool goes_on() const { return acquisition_.result() == LeaseTry::pending; }

    /// Returns true once, when the waiter has found the lock taken and is about to sleep for the first time.
    [[nodiscard]] bool take_start_of_waiting() {
        return acquisition_.waiting() && !acquisition_.once() && !std::exchange(has_waited_, true);
    }

    /// Why the nodes cannot form a quorum, if that ended the wait. Then even a grant does not count.
    [[nodiscard]] const kunci::detail::RareText& why_no_quorum() const { return why_no_quorum_; }

  private:
    [[nodiscard]] QueueNews news() {
        if (!lease_.terms().lacks_messages) return owner_.queue_news(lease_.token());
        return {.name = Channel::of_nobody().name_of_waiter(lease_.token())};
    }

    // ---- this client's own unfinished releases ---------------------------------------------------------

    /// Whether it is the entry of a waiter on a Redlock. That is in the way only as the veto on a reader.
    [[nodiscard]] static bool is_entry_on_redlock(const Lease& unfinished) {
        return unfinished.is_of_waiter() && !unfinished.may_lock_others_out();
    }

    /// The node of that entry has just replied then, so its release is worth awaiting. `QuorumVote::overlook` saves
    /// this wait for a released lock. It cannot for an entry, because a refusal names no waiter.
    [[nodiscard]] bool may_have_vetoed(const Lease& unfinished) const {
        const kunci::detail::NodeSet refusing = lease_.refusing_nodes();
        for (NodeIndex node = 0; node < lease_.terms().nodes; ++node) {
            if (refusing.has(node) && unfinished.may_hold_the_key_on(node)) return lease_.is_shared();
        }
        return false;
    }

    /// Adds the leases that were given back since the wait began, and drops those that cannot have refused it.
    void note_unfinished() {
        for (Lease& added : owner_.unfinished_releases()) {
            const bool known =
                algo::any_of(unfinished_, [&](const Lease& each) { return each.token() == added.token(); });
            if (!known) unfinished_.push_back(std::move(added));
        }
        algo::erase_if(unfinished_, [&](const Lease& each) {
            return is_entry_on_redlock(each) && !may_have_vetoed(each);
        });
    }

    /// After a first refusal, releases those leases now. So the client does not lock itself out until the
    /// background gets to them. Takes at most one operation timeout in total, and ends with the wait.
    [[nodiscard]] Lease* release_unfinished(TimePoint now) {
        if (!acquisition_.refused_at_first()) return nullptr;
        // The queue has named the holder. On a slow link, the other releases would use up a short wait.
        if (const auto holder = acquisition_.queue_entry().holder()) {
            algo::erase_if(unfinished_, [&](const Lease& each) {
                return scripts::holder_digest(each.token()) != *holder;
            });
        }
        release_by_ = end_of_operation(now);
        next_unfinished_ = 0;
        may_be_free_ = false;
        return release_next_unfinished(now);
    }

    [[nodiscard]] Lease* release_next_unfinished(TimePoint now) {
        if (next_unfinished_ < unfinished_.size() && now < release_by_) {
            Lease& lease = unfinished_[next_unfinished_];
            lease.forget_requests();
            if (is_entry_on_redlock(lease)) {
                lease.release_at_last(now, release_by_);
            } else {
                lease.release(now, release_by_, false);
            }
            return &lease;
        }
        if (!may_be_free_) return nullptr;
        owner_.call_first_in_line();
        if (!owner_.is_in_line()) acquisition_.ask_once_more(now);  // a waiter in the line awaits its turn
        return nullptr;
    }

    /// No release may make the wait longer. The background goes on with one that is cut short.
    [[nodiscard]] TimePoint end_of_operation(TimePoint now) const {
        return (std::min)(acquisition_.ends_at(), saturating_add(now, lease_.terms().operation_timeout));
    }

    // ---- the rounds of a Redlock -----------------------------------------------------------------------

    /// Gives back the keys that a failed round got, so that they block no client's next round. The exception is
    /// `Acquisition::keeps_token`. Returns true if the driver must release `round_` now.
    ///
    /// That is so if the next round follows at once. Its commands then follow the releases on the same
    /// connections. On a busy machine the background could be too late, and the round would find the old
    /// keys. A quorum has just replied, so the release takes one round trip.
    [[nodiscard]] bool leave_round(TimePoint now) {
        why_no_quorum_ = owner_.why_no_quorum();
        if (acquisition_.result() == LeaseTry::granted) return false;
        if (!why_no_quorum_.empty()) acquisition_.cancel();
        if (acquisition_.keeps_token()) return false;
        if (lease_.owes_a_release(HolderIs::unaware)) round_.emplace(lease_);
        if (round_ && goes_on() && lease_.vote_was_split()) {
            round_->release(now, end_of_operation(now), false);
            return true;
        }
        end_round();
        return false;
    }

    /// The next round gets a new token, because a released token must never be used again.
    void end_round() {
        if (round_) owner_.give_back(*round_);
        round_.reset();
        end();  // the name of a waiter comes from its token
        lease_.renew(owner_.new_token().view());
    }

    Owner& owner_;
    Acquisition& acquisition_;
    Lease& lease_;
    std::vector<Lease> unfinished_;
    std::size_t next_unfinished_ = 0;
    Deadline release_by_;
    bool may_be_free_ = false;  // a server has confirmed the release of an unfinished lease
    bool has_waited_ = false;
    bool is_listening_ = false;
    kunci::detail::RareText why_no_quorum_;
    std::optional<Lease> round_;  // a copy of the lease, while its failed round is given back
};

}  // namespace kunci::protocol
