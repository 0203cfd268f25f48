#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <string_view>

// Who is who in the class `unequal`. The regulars keep the queue of each lock from emptying. Each of the others is
// a guest, who is of a kind of its own.
namespace kunci::campaign {

enum class ClientKind {
    regular,
    tries,
    polls,
    cannot_subscribe,
    waits_briefly,
    two_keys,
    slow_link,
    waits_plainly
};

/// What one process does.
struct Part {
    ClientKind client_kind = ClientKind::regular;
    std::string_view name = "a regular";
    int lock = 0;  ///< A regular has a thread for each lock.
};

inline constexpr int regulars = 4;
inline constexpr int locks_of_cast = 4;

/// By process. The last two have locks of their own: a turn over the slow link takes seconds, and the share of the plain
/// wait is compared with that of a regular.
inline constexpr std::array cast{
    Part{},
    Part{},
    Part{},
    Part{},
    Part{ClientKind::tries, "one try every 50 ms", 0},
    Part{ClientKind::polls, "hand_off = false", 0},
    Part{ClientKind::cannot_subscribe, "no subscription", 1},
    Part{ClientKind::waits_briefly, "short waits", 1},
    Part{ClientKind::two_keys, "two keys", 0},
    Part{ClientKind::slow_link, "a slow link", 2},
    Part{ClientKind::waits_plainly, "a plain wait", 3},
};

[[nodiscard]] inline const Part& part_of(int process) {
    return cast.at(static_cast<std::size_t>(process));
}

/// Longer than a usual reservation, which is a second.
inline constexpr std::chrono::milliseconds slow_round_trip{1100};
/// The first command over the slow link has to connect, too.
inline constexpr std::chrono::milliseconds operation_timeout_of_cast{5000};

}  // namespace kunci::campaign
