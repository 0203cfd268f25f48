#pragma once

#include <kunci/time.hpp>

#include "messages.hpp"

#include <unistd.h>

#include <chrono>
#include <cstddef>
#include <format>
#include <string>
#include <string_view>

namespace kunci::command {

/// The last line of the terminal on stderr, while something takes long. It is erased at the end. Not thread-safe.
class ProgressLine {
  public:
    /// Nothing is shown for so long, and then at most once in this time.
    static constexpr std::chrono::milliseconds interval{200};

    ProgressLine() = default;
    ProgressLine(const ProgressLine&) = delete;
    ProgressLine& operator=(const ProgressLine&) = delete;
    ~ProgressLine() {
        if (is_shown_) replace_by("");
    }

    void show(std::string_view text) {
        if (SteadyClock::now() < quiet_until_ || !is_watched()) return;
        quiet_until_ = SteadyClock::now() + interval;
        is_shown_ = true;
        replace_by(text);
    }

    void show_search(std::size_t keys, std::size_t locks) {
        show(std::format("searched about {} keys, found {} locks", keys, locks));
    }

  private:
    static void replace_by(std::string_view text) {
        const std::string line = "\r\x1b[K" + std::string{text};
        [[maybe_unused]] const ssize_t written = ::write(STDERR_FILENO, line.data(), line.size());
    }

    TimePoint quiet_until_ = SteadyClock::now() + interval;
    bool is_shown_ = false;
};

}  // namespace kunci::command
