#pragma once

#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/small_bytes.hpp>

#include <concepts>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci {

/// The longest key that Redis accepts, in bytes. This is the default of `proto-max-bulk-len`, 512 MiB.
inline constexpr std::size_t max_key_length = std::size_t{512} * 1024 * 1024;

/// The Redis key of a lock: `ClientOptions::key_prefix` followed by the lock's name, unchanged. Any bytes are
/// allowed. Value type; not thread-safe.
class LockKey {
  public:
    /// Joins `prefix` and `key`. Throws `std::invalid_argument` if `key` is empty, or if the result is longer
    /// than `max_key_length`.
    LockKey(std::string_view prefix, std::string_view key) {
        if (key.empty()) throw std::invalid_argument("kunci: the key of a lock must not be empty");
        if (key.size() > max_key_length || prefix.size() > max_key_length - key.size()) {
            throw std::invalid_argument(
                "kunci: the key of a lock must not be longer than 512 MB, this one has " +
                std::to_string(prefix.size() + key.size()) + " bytes");
        }
        bytes_.append(prefix);
        bytes_.append(key);
    }

    /// Wraps a key that already includes its prefix, such as the result of `LockToken::key()`.
    [[nodiscard]] static LockKey from_complete(std::string_view lock_key) { return LockKey{{}, lock_key}; }

    /// Returns the whole key, including the prefix.
    [[nodiscard]] std::string_view view() const noexcept { return bytes_.view(); }

    /// Compares the whole keys.
    friend bool operator==(const LockKey&, const LockKey&) = default;

  private:
    detail::SmallBytes<64> bytes_;
};

/// Spreads one hot key over `stripes` locks, and returns the lock name for `id`. For example,
/// `striped_key("stock", 37, 16)` returns "stock:5", because 37 modulo 16 is 5.
///
/// IDs with different remainders no longer wait for each other. Two users of the same `id` still get the same
/// lock. The remainder is from 0 to `stripes - 1`, also for a negative `id`. All clients must use the same
/// number of stripes. Throws `std::invalid_argument` if `stripes` is 0.
template <std::integral Id>
[[nodiscard]] std::string striped_key(std::string_view key, Id id, unsigned stripes) {
    if (stripes == 0) throw std::invalid_argument("kunci: striped_key needs at least one stripe");
    unsigned long long stripe = static_cast<unsigned long long>(id) % stripes;
    if constexpr (std::signed_integral<Id>) {
        // -1 - id cannot overflow, and walks the stripes backwards from the last.
        if (id < 0) stripe = stripes - 1 - static_cast<unsigned long long>(-1 - id) % stripes;
    }
    return std::string{key} + ':' + std::to_string(stripe);
}

/// Returns the Redis key that holds a lock's last fencing token, in decimal. That key lives for at least a
/// day plus the TTL after each acquire. `lock_key` must include its prefix, like the result of
/// `LockKey::view()` or `LockToken::key()`.
[[nodiscard]] inline std::string fencing_counter_key(std::string_view lock_key) {
    return std::string{detail::fencing_counter(lock_key).view()};
}

}  // namespace kunci
