#pragma once

// The number by which the records of `kunci run`, and the runs inside its job, know a holder without its token.
// Other releases read it, so it must stay the first 32 bits of the token's SHA-1.

#include <kunci/admin.hpp>
#include <kunci/engine/admin/readings.hpp>

#include <charconv>
#include <cstdint>
#include <string_view>

namespace kunci::command {

/// Returns the digest of the first holder in a `LockStatus::tenure`, or 0 if it is empty.
[[nodiscard]] inline std::int64_t holder_digest_in(std::string_view tenure) {
    const std::string_view digits = tenure.substr(0, 8);
    std::int64_t digest = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), digest, 16);
    return digest;
}

[[nodiscard]] inline std::int64_t holder_digest_of(std::string_view token) {
    return holder_digest_in(detail::admin::digest_of(token));
}

}  // namespace kunci::command
