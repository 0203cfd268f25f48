#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>

namespace kunci::detail::protocol {

/// What is known of one node's health: how many commands may be in flight to it, and whether it is silent. A state
/// machine: it uses no clock, thread or socket.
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
    explicit SendWindow(Duration tolerance, std::size_t least = 1) : tolerance_{tolerance}, least_{least} {}

    [[nodiscard]] std::size_t size() const { return size_; }
    /// Whether the node has replied to nothing during the whole time of a command, nor since.
    [[nodiscard]] bool is_silent() const { return is_silent_; }
    [[nodiscard]] TimePoint replied_at() const { return replied_at_; }

    /// Records a reply. `in_flight`: how many commands were in flight, including this one. The window grows
    /// only if at least half of it is used.
    void note_answer(TimePoint sent_at, TimePoint now, std::size_t in_flight) {
        end_silence(now);
        quickest_ = std::min(quickest_, now - sent_at);
        if (now - sent_at - quickest_ > quickest_ + tolerance_) return halve();
        if (2 * in_flight >= size_) ++size_;
    }

    /// Records a reply to a command that the window does not count.
    void end_silence(TimePoint now) {
        replied_at_ = now;
        is_silent_ = false;
    }

    /// Makes the next reply the measure for later ones. For a server that has moved farther away.
    void forget_quickest() { quickest_ = Duration::max(); }

    /// Records that a command got no reply.
    void note_silence(TimePoint sent_at) {
        halve();
        is_silent_ |= replied_at_ <= sent_at;
    }

  private:
    void halve() { size_ = std::max(size_ / 2, least_); }

    Duration tolerance_;
    std::size_t least_;
    std::size_t size_ = least_;
    Duration quickest_ = Duration::max();
    TimePoint replied_at_ = TimePoint::min();
    bool is_silent_ = false;
};

}  // namespace kunci::detail::protocol
