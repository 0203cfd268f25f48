#pragma once

#include <kunci/connection/reply.hpp>

#include <cstdint>
#include <initializer_list>

namespace kunci::detail {

/// The kinds of reply that a command can have. An error is always one of them.
class ReplyKinds {
  public:
    /// Any kind, for a command that kunci knows nothing about.
    constexpr ReplyKinds() = default;
    constexpr ReplyKinds(std::initializer_list<Reply::Kind> kinds) : bits_{bit_of(Reply::Kind::error)} {
        for (const Reply::Kind each : kinds) bits_ |= bit_of(each);
    }

    [[nodiscard]] constexpr bool is_any() const { return bits_ == all; }
    [[nodiscard]] constexpr bool contains(Reply::Kind kind) const { return (bits_ & bit_of(kind)) != 0; }

  private:
    static constexpr std::uint8_t all = 0xFF;

    [[nodiscard]] static constexpr std::uint8_t bit_of(Reply::Kind kind) {
        return static_cast<std::uint8_t>(1U << static_cast<unsigned>(kind));
    }

    std::uint8_t bits_ = all;
};

inline constexpr ReplyKinds integer_reply{Reply::Kind::integer};
inline constexpr ReplyKinds array_reply{Reply::Kind::array};
inline constexpr ReplyKinds status_or_nil{Reply::Kind::status, Reply::Kind::nil};

}  // namespace kunci::detail
