#pragma once

#include "stress/simulation/scenarios/scenario.hpp"

#include <algorithm>
#include <chrono>
#include <deque>
#include <optional>
#include <sstream>
#include <string>

// What a user could measure of a scenario. The rules see nothing else.

namespace kunci::test::scenarios {

/// Later than any scenario ends, and early enough for sums not to overflow.
inline constexpr Duration never = std::chrono::hours{1000};

/// A span of the true time.
struct Span {
    Duration from{0};
    Duration to{0};

    [[nodiscard]] Duration length() const { return to - from; }
    [[nodiscard]] Duration overlap(Span other) const {
        return std::max(std::min(to, other.to) - std::max(from, other.from), Duration::zero());
    }
    [[nodiscard]] bool meets(Span other) const { return from <= other.to && other.from <= to; }
};

struct Call {
    const Callers* of;
    Span call;
    std::optional<Span> release = std::nullopt;      ///< The guard's destructor, if the lock was granted.
    std::optional<Span> in_observer = std::nullopt;  ///< If that was slow.

    [[nodiscard]] bool is_granted() const { return release.has_value(); }
    /// When the caller no longer has or wants the lock.
    [[nodiscard]] Duration end() const { return release ? release->to : call.to; }
    /// When the wait is over at the latest.
    [[nodiscard]] Duration deadline() const { return call.from + std::min(of->patience(), never); }
};

/// All calls, in the order of their start.
using History = std::deque<Call>;

using test::in_words;

[[nodiscard]] inline std::string in_words(const Call& call) {
    std::ostringstream out;
    out << "the call at " << in_words(call.call.from) << " (" << *call.of << ')';
    return out.str();
}

}  // namespace kunci::test::scenarios
