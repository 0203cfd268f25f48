#pragma once

#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/small_bytes.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <stdexcept>
#include <string_view>
#include <utility>

namespace kunci {

namespace driver {
template <typename>
class LockEngine;
template <typename>
class TenureKeeper;
}  // namespace driver

/// One tenure of a lock: the lock key, the secret token that proves it, and until when it is valid.
///
/// A plain value: it may be copied, moved to another thread, or stored as its two strings and rebuilt in
/// another process. It does nothing on destruction; whoever wants that takes a `LockGuard`. Whoever knows the
/// token can release the lock, so it belongs in no log. Not thread-safe by itself.
class LockToken {
  public:
    /// Rebuilds a tenure from its two strings: `lock_key` complete with its prefix, as `key()` gives it, and
    /// `token` as `token()` gives it. Nothing is known of its validity until it has been refreshed.
    /// Throws `std::invalid_argument` if one of them is empty, or the key is longer than `max_key_length`.
    LockToken(std::string_view lock_key, std::string_view token)
        : LockToken{LockKey::from_complete(lock_key), token, (TimePoint::min)()} {}

    LockToken(LockKey lock_key, std::string_view token, TimePoint valid_until)
        : key_{std::move(lock_key)}, token_{token}, known_{.valid_until = valid_until} {
        if (token.empty()) throw std::invalid_argument("kunci: the token of a lock must not be empty");
    }

    /// The lock key in Redis, prefix included.
    [[nodiscard]] std::string_view key() const noexcept { return key_.view(); }
    /// The secret. Anybody who has it can release and refresh the lock.
    [[nodiscard]] std::string_view token() const noexcept { return token_.view(); }

    /// The instant, of the lock's clock, from which on somebody else may hold the lock.
    /// `TimePoint::min()` if that is not known, since the token was rebuilt from its strings; or if it was released. A release
    /// that has failed leaves it as it is: so long it is worth another try.
    [[nodiscard]] TimePoint valid_until() const noexcept { return known_.valid_until; }

    /// The number of this tenure, for the check at the resource. Empty if it was taken without `LockOptions::fencing`, or
    /// rebuilt from its strings: whoever stores those stores `fencing_token().value()` beside them.
    [[nodiscard]] FencingToken fencing_token() const noexcept { return fencing_token_; }

    friend bool operator==(const LockToken& a, const LockToken& b) noexcept {
        return a.key_ == b.key_ && a.token_ == b.token_;
    }

  private:
    template <typename>
    friend class driver::LockEngine;
    template <typename>
    friend class driver::TenureKeeper;

    LockKey key_;
    detail::SmallBytes<40> token_;
    detail::KnownToken known_;
    FencingToken fencing_token_;
    bool burnt_ = false;  // its release was asked for: it must never hold a lock again
};

/// Who holds a lock, as far as its token tells, which is the value of the lock key in Redis: the `ClientOptions::label` of its
/// holder. Empty if he has none, or if something else has made the token. Valid for as long as `token` is.
[[nodiscard]] inline std::string_view label_of(std::string_view token) noexcept {
    constexpr std::size_t digits = detail::RandomToken::digits;
    const bool labelled = token.size() > digits && token[digits] == '/' &&
                          token.find_first_not_of("0123456789abcdef") == digits;
    return labelled ? token.substr(digits + 1) : std::string_view{};
}

}  // namespace kunci
