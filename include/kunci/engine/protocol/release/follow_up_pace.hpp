#pragma once

#include <kunci/time.hpp>

#include <algorithm>

namespace kunci::protocol {

/// Limits the share of the connection that echoes take. An echo is a release that is repeated after its
/// reply, in case an earlier command arrives late. Echoes are only a precaution, and callers share the
/// connection.
class EchoPace {
  public:
    /// `longest_pause`: the most that one echo delays the next.
    explicit EchoPace(Duration longest_pause) : longest_pause_{longest_pause} {}

    /// No echo is sent before this time.
    [[nodiscard]] TimePoint pauses_until() const { return pauses_until_; }

    /// Records the outcome of the echo that was sent at `sent_at`.
    void note_echo(TimePoint sent_at, TimePoint now) {
        // Echoes that overlap must not count the same time twice.
        const Duration took = now - (std::max)(sent_at, last_ended_);
        const Duration pause = (std::min)(pause_per_echo * took, longest_pause_);
        pauses_until_ = saturating_add((std::max)(pauses_until_, now), pause);
        last_ended_ = now;
    }

  private:
    /// After an echo, echoes pause for this multiple of the time that it took.
    static constexpr int pause_per_echo = 4;

    Duration longest_pause_;
    TimePoint pauses_until_ = (TimePoint::min)();
    TimePoint last_ended_ = (TimePoint::min)();
};

}  // namespace kunci::protocol
