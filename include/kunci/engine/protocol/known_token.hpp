#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/lease_record.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>

namespace kunci::protocol {

using kunci::detail::KnownToken;

/// What the token of a held lease knows.
[[nodiscard]] inline KnownToken known_token_of(const LeaseRecord& lease) {
    return {.valid_until = lease.valid_until(),
            .taken_until = lease.taken_until(),
            .traces = lease.traces(),
            .fencing_token = lease.fencing_token().value()};
}

/// Updates `token` after its release has failed. It keeps `valid_until`, because the release is worth retrying
/// until then.
inline void learn_from_failed_release(KnownToken& token, Errc code) {
    token.release_in_doubt |= group_of(code) == Errc::maybe_executed;
}

/// Updates `token` with the results of a refresh, even if the refresh failed as a whole. If any node refused,
/// the old `valid_until` is no longer trusted: it may have relied on that node.
inline void learn_from_refresh(KnownToken& token, const LeaseRecord& lease, TimePoint now) {
    const Duration ttl_before = token.traces.ttl;
    token.traces = lease.traces();
    token.traces.ttl = (std::max)(token.traces.ttl, ttl_before);
    const bool is_over = lease.try_state() == LeaseTry::refused;
    if (is_over && !token.knows_validity()) {
        token.valid_until = now;
    } else if (is_over || lease.was_refused_somewhere()) {
        token.valid_until = (std::min)(token.valid_until, now);
    }
    token.valid_until = (std::max)(token.valid_until, lease.valid_until());
}

}  // namespace kunci::protocol
