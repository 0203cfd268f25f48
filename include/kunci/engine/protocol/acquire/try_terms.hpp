#pragma once

#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <optional>
#include <vector>

namespace kunci::detail::protocol {

/// All that a `Lease` is told about one try. The next try inherits none of it. The defaults are those of a caller that
/// knows of no other client, and exclusion depends on none of the members after `is_last`.
struct TryTerms {
    Deadline deadline = TimePoint::max();
    /// The lock is given up if the deadline passes without a reply. Then no other try may follow: the connection may have
    /// sent the release (`Request::recall`), and a released token must never be used again.
    bool is_last = false;

    // ---- how it asks ----------------------------------------------------------------------------------

    /// The lock may be reserved for the token, so SET would be refused.
    bool may_be_reserved = false;
    /// The node on which it is known to be.
    std::optional<NodeIndex> reserved_on = std::nullopt;
    /// Readers may hold the lock. A claim asks them for a gap, and SET would leave no trace.
    bool shows_intent = false;
    /// A probe that finds a gap counts as a refusal.
    bool leaves_gaps = false;
    /// Of a shared claim.
    WaitMode wait_mode = WaitMode::tries_once;

    // ---- the veto of a Redlock's queue ----------------------------------------------------------------

    /// The client has just given a waiter its turn on this node. That node then has a veto on a writer too, which would
    /// otherwise win the other nodes before the waiter hears of its turn.
    std::optional<NodeIndex> handed_over_on = std::nullopt;
    /// The first waiter finds out whether the key on the queue's node is an orphan. That node has no veto then. And the
    /// try waits longer for refusals, because a node that has not replied would be owed a release.
    bool looks_past_queue = false;
    /// The digests of the tokens that this client has released, and that the queue's node may still have. They have no
    /// veto, because a release returns with a quorum and may reach that node after the next try.
    std::vector<std::int64_t> own_orphans = {};

    // ---- how its key is released ----------------------------------------------------------------------

    /// The release hands over, even without `LeaseTerms::hand_off`.
    bool hands_over = false;
    /// False if the keys of a refused try are only deleted.
    bool hands_over_if_refused = true;
    /// See `LeaseTerms::was_queued`.
    bool was_queued = false;
};

}  // namespace kunci::detail::protocol
