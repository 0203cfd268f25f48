#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>

namespace kunci::detail::protocol {

/// Limits how many background commands are in flight on a connection that callers also use. A state machine:
/// it uses no clock, thread or socket.
///
/// A distant server needs many commands in flight. On a slow link, many commands would delay the callers, and
/// their timeouts would leave even more to clean up. So the window doubles with each round trip while replies
/// are on time. Each late reply halves it.
class SendWindow {
  public:
    /// How many may be in flight when a window would do more harm than good. A server executes that many in a
    /// fraction of a timeout.
    static constexpr std::size_t in_a_hurry = 8192;

    /// A reply is late if it takes longer than twice the fastest reply plus `tolerance`.
    explicit SendWindow(Duration tolerance) : tolerance_{tolerance} {}

    [[nodiscard]] std::size_t size() const { return size_; }

    /// Records a reply. `in_flight`: how many commands were in flight, including this one. The window grows
    /// only if at least half of it is used.
    void note_answer(Duration took, std::size_t in_flight) {
        quickest_ = std::min(quickest_, took);
        if (took - quickest_ > quickest_ + tolerance_) return note_silence();
        if (2 * in_flight >= size_) ++size_;
    }

    /// Makes the next reply the measure for later ones. For a server that has moved farther away.
    void forget_quickest() { quickest_ = Duration::max(); }

    /// Records that a command got no reply.
    void note_silence() { size_ = std::max<std::size_t>(size_ / 2, 1); }

  private:
    Duration tolerance_;
    Duration quickest_ = Duration::max();
    std::size_t size_ = 1;
};

}  // namespace kunci::detail::protocol
