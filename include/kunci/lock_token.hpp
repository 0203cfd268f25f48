#pragma once

#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/token_state/known_token.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/time.hpp>

#include <stdexcept>
#include <string_view>
#include <utility>

namespace kunci {

namespace detail {
struct TokenAccess;
}

/// One tenure of a lock: the lock key, the secret token that proves ownership, and the end of the lease.
///
/// Value type; not thread-safe. It may be copied or moved to another thread. It may also be stored as two
/// strings, `key()` and `token()`, and rebuilt in another process. The destructor does not release the lock:
/// use a `LockGuard` for that.
///
/// Do not log `token()`. Any client that knows it can release the lock.
class LockToken {
  public:
    /// Rebuilds a tenure from the results of `key()` and `token()`. `lock_key` includes the prefix. The end
    /// of the lease is unknown until the first refresh. Throws `std::invalid_argument` if either string is
    /// empty, or if the key is longer than `max_key_length`.
    LockToken(std::string_view lock_key, std::string_view token)
        : LockToken{LockKey::from_complete(lock_key), token, TimePoint::min()} {}

    /// Creates a token whose lease ends at `valid_until`. Throws `std::invalid_argument` if `token` is empty.
    LockToken(LockKey lock_key, std::string_view token, TimePoint valid_until)
        : key_{std::move(lock_key)}, token_{token}, known_{.valid_until = valid_until} {
        if (token.empty()) throw std::invalid_argument("kunci: the token of a lock must not be empty");
    }

    /// Returns the lock's key in Redis, including the prefix.
    [[nodiscard]] std::string_view key() const noexcept { return key_.view(); }
    /// Returns the secret token. Any client that has it can release and refresh the lock.
    [[nodiscard]] std::string_view token() const noexcept { return token_.view(); }

    /// Returns the time from which another client may hold the lock, on the client's clock.
    ///
    /// It is `TimePoint::min()` after a release, and for a rebuilt token that has not been refreshed yet. A
    /// failed release leaves it unchanged: the release is worth retrying until this time.
    [[nodiscard]] TimePoint valid_until() const noexcept { return known_.valid_until; }

    /// Returns the fencing token of this tenure, for the check at the resource. It is empty if
    /// `LockOptions::fencing` was off, or if this token was rebuilt from its strings. To keep it, store its
    /// `FencingToken::value()` with the strings.
    [[nodiscard]] FencingToken fencing_token() const noexcept { return FencingToken{known_.fencing_token}; }

    /// Compares the keys and the secret tokens, and nothing else.
    friend bool operator==(const LockToken& a, const LockToken& b) noexcept {
        return a.key_ == b.key_ && a.token_ == b.token_;
    }

  private:
    friend detail::TokenAccess;

    LockKey key_;
    detail::TokenBytes token_;
    detail::KnownToken known_;
};

/// \private
/// The engine's access to what a token knows besides its two strings.
struct detail::TokenAccess {
    [[nodiscard]] static KnownToken& known(LockToken& token) noexcept { return token.known_; }
    [[nodiscard]] static const KnownToken& known(const LockToken& token) noexcept { return token.known_; }
};

/// Returns the `LockHolder::label` of a lock's holder. `token` is the value of the lock key in Redis, or a
/// member of that key if the lock is shared. The result is empty if the holder has no label, or if kunci did not
/// create the token. It is a view into `token`.
[[nodiscard]] inline std::string_view label_of(std::string_view token) noexcept {
    if (!detail::has_token_digits(token)) return {};
    token.remove_prefix(detail::token_digits + detail::kind_of(token).size());
    return token.starts_with('/') ? token.substr(1) : std::string_view{};
}

}  // namespace kunci
