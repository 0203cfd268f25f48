#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/lease_record.hpp>
#include <kunci/time.hpp>

#include <algorithm>

namespace kunci::protocol {

/// Updates `token` with the results of a refresh, even if the refresh failed as a whole. If any node refused,
/// the old `valid_until` is no longer trusted: it may have relied on that node.
inline void learn_from_refresh(kunci::detail::KnownToken& token, const LeaseRecord& lease, TimePoint now) {
    const Duration ttl_before = token.traces.ttl;
    token.traces = lease.remains().traces();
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
