#pragma once

// Decides which keys a break of many locks leaves alone. An application may keep its data under the key prefix, so a key
// counts as a lock only if kunci can have written it. design/formats.md has the formats.

#include <kunci/adapters/admin/impl/own_keys.hpp>
#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/adapters/admin/impl/tenures.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/queue_functions.hpp>
#include <kunci/lock_label.hpp>
#include <kunci/lock_token.hpp>

#include <algorithm>
#include <string>
#include <string_view>

namespace kunci::detail::admin {

/// Stricter than `is_token`, which accepts any bytes behind the slash.
[[nodiscard]] inline bool is_valid_token(const std::string& text) {
    if (!is_token(text)) return false;
    if (text == without_label(text)) return true;
    const std::string_view label = label_of(text);
    return !label.empty() && LockLabel::fit(label).view() == label;
}

/// A shared token is never the value of a string, but the reservation for a waiter that will share the lock is.
[[nodiscard]] inline bool is_token_of_string(const std::string& value) {
    return is_valid_token(value) && (!is_shared(value) || scripts::is_name_of_waiter(value));
}

/// For a live member of a sorted set: a holder, a reservation, or a rest of `hold_at_least`.
[[nodiscard]] inline bool is_member_of_group(const std::string& member) {
    if (is_shared(member)) return is_valid_token(member);
    // The other two look like a token that has only half of its digits.
    const std::string padded = std::string(token_digits / 2, '0') + member;
    const std::string_view label = label_of(padded);
    return is_shared(padded) && (label == scripts::waiter_suffix.substr(1) || label == "released");
}

/// For a key that is no string.
[[nodiscard]] inline bool may_be_group(const Reading& lock, const Servers& servers) {
    if (!lock.secrets.empty()) return std::ranges::all_of(lock.secrets, is_member_of_group);
    // Without secrets, a break changes nothing. But it must not call a lock foreign whose members could not be read, or
    // have just left.
    return is_unread(lock, servers) || has_shown_members(lock.status);
}

/// Whether the key is no lock of kunci, or a record of `kunci run`. A key that no server has shown is not spared, so that
/// the break reports it as free, or its errors.
[[nodiscard]] inline bool is_spared(const Reading& lock, const Servers& servers) {
    if (is_bookkeeping(lock.lock_key)) return true;
    if (lock.status.on_servers == 0) return false;
    // A checksum looks like a token, but every lock expires.
    if (lock.status.is_stuck || lock.is_permanent) return true;
    if (lock.status.has_other_type) return !may_be_group(lock, servers);
    if (is_rest(lock)) return false;
    return lock.secrets.empty() || !is_token_of_string(lock.secrets.front());
}

}  // namespace kunci::detail::admin
