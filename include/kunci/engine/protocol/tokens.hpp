#pragma once

#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/quorum/votes.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/engine/token_state/key_on_nodes.hpp>
#include <kunci/engine/token_state/known_token.hpp>
#include <kunci/errc.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <utility>

namespace kunci::detail::protocol {

/// What the token of a held lease knows.
[[nodiscard]] inline KnownToken known_token_of(const Lease& lease) {
    return {.valid_until = lease.valid_until(),
            .taken_until = lease.taken_until(),
            .key_on_nodes = lease.key_on_nodes(),
            .first_ttl = lease.terms().ttl,
            .lock_delay = lease.terms().lock_delay,
            .fencing_token = lease.fencing_token().value_or(0),
            .was_queued = lease.terms().was_queued};
}

/// The token of a guard. It leaves out what may change while the lease is held.
[[nodiscard]] inline LockToken token_of(const Grant& grant, TimePoint valid_until) {
    LockToken token{LockKey::from_complete(grant.name.key()), grant.name.token(), valid_until};
    KnownToken& known = TokenAccess::known(token);
    known.fencing_token = grant.fencing_token.value_or(0);
    known.taken_until = grant.taken_until;
    known.first_ttl = grant.ttl;
    known.lock_delay = grant.name.lock_delay();
    known.was_queued = grant.was_queued;
    return token;
}

/// Returns the token of a guard to its holder. See `Tenure::share_token`.
[[nodiscard]] inline LockToken share_token_of(Tenure& tenure) {
    LockToken token = token_of(tenure.grant(), tenure.valid_until());
    tenure.share_token();
    TokenAccess::known(token).key_on_nodes = tenure.key_on_nodes();
    return token;
}

/// Updates `token` after its release. After a failure it keeps `valid_until`, because the release is worth
/// retrying until then.
inline void learn_from_release(KnownToken& token, const Result& result) {
    if (!result.failure) return token.note_released();
    const NodeSet nodes = result.failure->may_have_released;
    const bool is_same_order = result.failure->nodes_id == token.key_on_nodes.nodes_id;
    token.key_on_nodes.release_in_doubt =
        token.key_on_nodes.release_in_doubt | (is_same_order ? nodes : nodes.all_if_any());
}

/// Updates `token` with the results of a refresh, even if the refresh failed as a whole. If any node refused,
/// the old `valid_until` is no longer trusted: it may have relied on that node.
inline void learn_from_refresh(KnownToken& token, const Lease& lease, TimePoint now) {
    const KeyOnNodes before = std::exchange(token.key_on_nodes, lease.key_on_nodes());
    token.key_on_nodes.ttl = std::max(token.key_on_nodes.ttl, before.ttl);
    token.key_on_nodes.release_in_doubt = before.for_nodes(token.key_on_nodes.nodes_id).release_in_doubt;
    const bool is_over = lease.try_state() == LeaseTry::refused;
    if (is_over && !token.knows_validity()) {
        token.valid_until = now;
    } else if (is_over || was_refused_somewhere(lease.nodes())) {
        token.valid_until = std::min(token.valid_until, now);
    }
    token.valid_until = std::max(token.valid_until, lease.valid_until());
}

}  // namespace kunci::detail::protocol
