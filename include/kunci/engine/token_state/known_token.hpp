#pragma once

#include <kunci/engine/token_state/key_on_nodes.hpp>
#include <kunci/time.hpp>

#include <cstdint>

namespace kunci::detail {

/// The state that a `LockToken` carries in addition to its two strings.
struct KnownToken {
    TimePoint valid_until = TimePoint::min();  ///< `TimePoint::min()` if unknown.
    TimePoint taken_until = TimePoint::min();  ///< The end of `hold_at_least`.
    KeyOnNodes key_on_nodes = {};
    Duration first_ttl{0};            ///< The ttl of the acquire. 0 if unknown.
    Duration lock_delay{0};           ///< That of the acquire.
    std::uint64_t fencing_token = 0;  ///< Its `FencingToken::value()`.
    bool is_spent = false;    ///< A release was attempted, so the token must never hold the lock again.
    bool was_queued = false;  ///< The acquire has had a place in the queue of waiters.

    [[nodiscard]] bool knows_validity() const noexcept { return valid_until != TimePoint::min(); }

    /// Records a release with a certain result.
    void note_released() noexcept {
        valid_until = TimePoint::min();
        key_on_nodes.release_in_doubt = {};
    }
};

}  // namespace kunci::detail
