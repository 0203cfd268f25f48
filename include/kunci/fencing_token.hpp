#pragma once

#include <compare>
#include <cstdint>
#include <iosfwd>

namespace kunci {

/// A number that grows with each tenure of a lock. A resource rejects every number below the largest one that
/// it has seen. So a holder that was paused beyond its lease cannot overwrite a newer holder's work.
///
/// Request one with `LockOptions::fencing`. Without that option the token is empty. An empty token is older
/// than all others, and every check rejects it.
///
/// Value type. Tokens can be compared, and written to a stream. The number is not a secret. It is below 2^53,
/// so a double, a JSON number or an SQL `bigint` holds it exactly.
class FencingToken {
  public:
    /// The largest number that kunci issues.
    static constexpr std::uint64_t largest = (std::uint64_t{1} << 53U) - 1;

    /// Creates an empty token.
    constexpr FencingToken() = default;
    /// Restores a token from its `value()`.
    constexpr explicit FencingToken(std::uint64_t value) : value_{value} {}

    /// Returns the number, or 0 if the token is empty.
    [[nodiscard]] constexpr std::uint64_t value() const noexcept { return value_; }
    /// Returns true if the token is not empty.
    [[nodiscard]] constexpr explicit operator bool() const noexcept { return value_ != 0; }

    /// Compares by number. A newer token is greater.
    friend constexpr auto operator<=>(FencingToken, FencingToken) = default;

    /// Writes the number to a stream.
    template <typename Char, typename Traits>
    friend std::basic_ostream<Char, Traits>& operator<<(std::basic_ostream<Char, Traits>& out,
                                                        FencingToken token) {
        return out << token.value_;
    }

  private:
    std::uint64_t value_ = 0;
};

}  // namespace kunci
