#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>

namespace kunci::protocol {

/// How many background commands may be under way on a connection that callers use, too. A state machine without clock, thread or
/// socket.
///
/// A distant server needs many at once. On a slow link they would delay the callers, whose timeouts leave still more to clean up.
/// So the window doubles with each round trip while answers come as quickly as ever, and each late answer halves it.
class SendWindow {
  public:
    /// `tolerance`: an answer is late if it takes this much longer than twice the quickest one.
    explicit SendWindow(Duration tolerance) : tolerance_{tolerance} {}

    [[nodiscard]] std::size_t size() const { return size_; }

    /// `under_way`: how many were, this one included. A window that is hardly used does not grow.
    void note_answer(Duration took, std::size_t under_way) {
        quickest_ = (std::min)(quickest_, took);
        if (took - quickest_ > quickest_ + tolerance_) return note_silence();
        if (2 * under_way >= size_) ++size_;
    }

    /// A command has had no answer.
    void note_silence() { size_ = std::max<std::size_t>(size_ / 2, 1); }

  private:
    Duration tolerance_;
    Duration quickest_ = (Duration::max)();
    std::size_t size_ = 1;
};

}  // namespace kunci::protocol
