#pragma once

#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <optional>

namespace kunci::detail::protocol {

/// Decides how long an operation waits for stragglers: the nodes that have not replied when the others have
/// decided it. A dead node must not delay the caller. So the wait is very short, and longer only if the
/// missing replies are useful.
class Stragglers {
  public:
    /// `ttl`: of the lease that is operated on.
    explicit Stragglers(Duration ttl) : ttl_{ttl} {}

    /// What the missing replies are useful for.
    enum class Worth {
        nothing,        ///< They are just as useful when they come later.
        identities,     ///< This is the first contact, and two nodes may be the same server.
        cleaning_up,    ///< A node that replies in time needs no cleanup in the background.
        refusals,       ///< The same, for a caller that is in no hurry.
        votes,          ///< The other nodes disagree, so these replies may decide the vote.
        last_votes,     ///< The same, and a single try gets no further round.
        veto,           ///< A try has its quorum, but the node of the queue may know of a waiter.
        older_servers,  ///< A try has its quorum, but only with a server that has just started.
        reasons,        ///< Nodes have failed or lost the key, and the result depends on each node's reply.
    };

    /// Resets the wait for the next operation.
    void forget() {
        begun_.reset();
        wait_until_.reset();
    }
    /// Call when a try ends. Each consecutive try with missing votes doubles the next wait for votes: the
    /// stragglers may be too far away for the current wait.
    void note_end(bool votes_were_missing) {
        wait_for_votes_ = votes_were_missing ? std::min(2 * wait_for_votes_, times::longest_wait_for_votes)
                                             : times::least_wait_for_votes;
    }

    /// Cancels the time limit, because the result is undecided again.
    void wait_for_all() { wait_until_.reset(); }

    /// Records that a request is being sent.
    void note_request(TimePoint now) {
        if (!begun_) begun_ = now;
    }

    /// Call once the other nodes have decided. Returns true when it is time to continue without the
    /// stragglers.
    [[nodiscard]] bool are_late(Worth worth, TimePoint now) {
        if (worth == Worth::nothing) return true;
        const TimePoint until = saturating_add(now, times::wait_for_stragglers + extra_wait(worth, now));
        wait_until_ = std::min(wait_until_.value_or(until), until);
        return now >= *wait_until_;
    }

    [[nodiscard]] TimePoint wake_at() const { return wait_until_.value_or(TimePoint::max()); }

  private:
    [[nodiscard]] Duration extra_wait(Worth worth, TimePoint now) const {
        switch (worth) {
            case Worth::nothing:
                break;
            case Worth::identities:
                return std::min(times::wait_for_identities, ttl_ / 10);  // the TTL is already running
            case Worth::cleaning_up:
                return begun_ ? (now - *begun_) / 4 : Duration::zero();
            case Worth::refusals:
                return std::min(times::wait_for_refusals, ttl_ / 10);
            case Worth::votes:
                return wait_for_votes_;
            case Worth::last_votes:
                return times::longest_wait_for_votes;
            case Worth::veto:
            case Worth::older_servers:
                return std::min(times::wait_for_veto, ttl_ / 10);
            case Worth::reasons:
                return times::wait_for_reasons;
        }
        return Duration::zero();
    }

    Duration ttl_;
    Duration wait_for_votes_ = times::least_wait_for_votes;
    std::optional<TimePoint> begun_;
    std::optional<TimePoint> wait_until_;
};

}  // namespace kunci::detail::protocol
