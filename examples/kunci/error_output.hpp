#pragma once

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstddef>
#include <mutex>
#include <string>
#include <string_view>

namespace kunci::command {

/// Writes messages to stderr, and waits while that is full. A single write for each keeps the lines of several processes
/// from mixing. Thread-safe.
class ErrorOutput {
  public:
    ErrorOutput() = default;
    ErrorOutput(const ErrorOutput&) = delete;
    ErrorOutput& operator=(const ErrorOutput&) = delete;
    ~ErrorOutput() { write_pending(wait_at_exit_ms); }

    /// For `kunci run`, which must end its job in time even if nobody reads. From now on, what does not fit is written
    /// with the next message, or at the exit.
    void never_block() {
        const std::lock_guard lock{mutex_};
        may_block_ = false;
    }

    void print(std::string_view line) {
        const std::lock_guard lock{mutex_};
        if (pending_.size() < most_pending_bytes) pending_ += line;
        write_pending(may_block_ ? no_timeout : 0);
    }

  private:
    static constexpr int no_timeout = -1;
    /// Limited, because the parent may begin to read only after the exit.
    static constexpr int wait_at_exit_ms = 2000;
    /// With --restart, a process may go on for months without a reader.
    static constexpr std::size_t most_pending_bytes = std::size_t{1024} * 1024;

    void write_pending(int timeout_ms) noexcept {
        pollfd interest{STDERR_FILENO, POLLOUT, 0};
        while (!pending_.empty()) {
            const int ready = ::poll(&interest, 1, timeout_ms);
            if (ready < 0 && errno == EINTR) continue;
            if (ready <= 0) return;
            // A pipe that is ready takes so much without blocking.
            const std::size_t size = std::min(pending_.size(), std::size_t{PIPE_BUF});
            const ssize_t written = ::write(STDERR_FILENO, pending_.data(), size);
            if (written > 0) {
                pending_.erase(pending_.begin(), pending_.begin() + written);
            } else if (written == 0 || (errno != EINTR && errno != EAGAIN)) {
                pending_.clear();  // stderr is broken
            }
        }
    }

    std::mutex mutex_;
    std::string pending_;
    bool may_block_ = true;
};

[[nodiscard]] inline ErrorOutput& error_output() {
    static ErrorOutput output;
    return output;
}

}  // namespace kunci::command
