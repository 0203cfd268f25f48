#pragma once

#include <compare>
#include <cstdint>
#include <iosfwd>
#include <stdexcept>

namespace kunci {

/// A number that grows with each tenure of a lock. A resource rejects every number below the largest one that
/// it has seen. So a holder that was paused beyond its lease cannot overwrite a newer holder's work.
///
/// Request one with `LockOptions::fencing`. Without that option the token is empty. An empty token is older
/// than all others, every check rejects it, and it has no number.
///
/// Value type. Tokens can be compared, and written to a stream. The number is not a secret. It is below 2^53,
/// so a double, a JSON number or an SQL `bigint` holds it exactly.
class FencingToken {
  public:
    /// The largest number that kunci issues.
    static constexpr std::uint64_t largest = (std::uint64_t{1} << 53U) - 1;

    /// Creates an empty token.
    constexpr FencingToken() = default;
    /// Restores a token from its `value()`. With 0, the token is empty.
    constexpr explicit FencingToken(std::uint64_t value) : value_{value} {}

    /// Returns the number. Throws `std::logic_error` if the token is empty: all holders would send the same number,
    /// and a resource would admit them all.
    [[nodiscard]] constexpr std::uint64_t value() const {
        if (value_ == 0) {
            throw std::logic_error(
                "kunci: this fencing token is empty; take the lock with {.fencing = true}, "
                "or write value_or(0) to save a token that may be empty");
        }
        return value_;
    }
    /// Returns the number, or `if_empty`. `FencingToken{token.value_or(0)}` equals `token`, so a gate can be saved
    /// that way.
    [[nodiscard]] constexpr std::uint64_t value_or(std::uint64_t if_empty) const noexcept {
        return value_ != 0 ? value_ : if_empty;
    }
    /// Returns true if the token is not empty.
    [[nodiscard]] constexpr explicit operator bool() const noexcept { return value_ != 0; }

    /// Compares by number. A newer token is greater.
    friend constexpr auto operator<=>(FencingToken, FencingToken) = default;

    /// Writes the number to a stream, or "none" if the token is empty.
    template <typename Char, typename Traits>
    friend std::basic_ostream<Char, Traits>& operator<<(std::basic_ostream<Char, Traits>& out,
                                                        FencingToken token) {
        return token ? out << token.value_ : out << "none";
    }

  private:
    std::uint64_t value_ = 0;
};

}  // namespace kunci
