#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/detail/utf8.hpp>
#include <kunci/engine/protocol/acquire/wait/wait_report.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

// What a client without an observer writes to the standard error, and how often.

namespace kunci::detail::protocol {

/// Lets each line pass while they come singly. Of a burst, the first pass, and then one now and then. The next line
/// that passes has the number of the others.
class LineThrottle {
  public:
    static constexpr std::size_t burst = 8;  ///< In one second.

    /// What to add to a line.
    struct Pass {
        std::size_t omitted;  ///< Since the last line.
        bool begins_pause;
    };

    /// Returns nothing if the line is only counted.
    [[nodiscard]] std::optional<Pass> admit(TimePoint now) {
        // Nothing writes the count when the pause ends. So what is no part of the burst must not wait for that.
        const bool stands_apart =
            now >= saturating_add(std::exchange(last_at_, now), std::chrono::seconds{1});
        if (now < pause_ends_ && !stands_apart) {
            ++omitted_;
            return std::nullopt;
        }
        if (now >= second_ends_) {
            second_ends_ = saturating_add(now, std::chrono::seconds{1});
            in_this_second_ = 0;
        }
        const bool burst_goes_on = omitted_ != 0 && !stands_apart;
        const bool begins_pause = ++in_this_second_ == burst || burst_goes_on;
        if (begins_pause) pause_ends_ = saturating_add(now, times::pause_in_log_burst);
        return Pass{take_omitted(), begins_pause};
    }

    /// Call if the line of `pass` could not be written.
    void note_failure(const Pass& pass) { omitted_ += pass.omitted + 1; }

    [[nodiscard]] std::size_t take_omitted() { return std::exchange(omitted_, 0); }

  private:
    TimePoint last_at_ = TimePoint::min();
    TimePoint second_ends_ = TimePoint::min();
    TimePoint pause_ends_ = TimePoint::min();
    std::size_t in_this_second_ = 0;
    std::size_t omitted_ = 0;
};

/// Decides when a wait without a limit gets a line. A short outage gets none, however long the wait has been.
class OutageOfWait {
  public:
    /// Call after each step of the caller, with its report and its attempts so far. Returns the length of the outage if
    /// a line is due.
    [[nodiscard]] std::optional<Duration> note(const WaitReport& report, std::size_t attempts,
                                               TimePoint now) {
        // The other callers of a line take steps too, and may have had an answer.
        const std::size_t steps = attempts - std::exchange(attempts_, attempts);
        if (report.refused() || (steps > 1 && report.times() <= steps)) since_.reset();
        if (report.refused()) return std::nullopt;
        if (!since_) {
            since_ = now;
            line_at_ = saturating_add(now, times::outage_before_log_line);
        }
        if (now < line_at_) return std::nullopt;
        line_at_ = saturating_add(now, times::between_same_troubles);
        return now - *since_;
    }

  private:
    std::optional<TimePoint> since_;
    TimePoint line_at_;
    std::size_t attempts_ = 0;
};

/// The cause of a loss that no failed or refused refresh explains. REQUIRES: the tenure was lost.
[[nodiscard]] inline std::string_view plain_cause_of_loss(const Tenure& tenure) noexcept {
    KUNCI_ASSERT(tenure.was_lost());
    if (!tenure.grant().auto_refresh()) return "its ttl has run out, and auto_refresh is off";
    if (tenure.valid_until() >= tenure.grant().refresh_until) return "its max_hold has run out";
    return "no refresh was answered in time, as when the process is paused";
}

/// If Redis crashes during work that is too short for a refresh, only the release shows it.
[[nodiscard]] inline std::string words_of_failed_release(std::string_view key) {
    return "kunci: may have lost " + printable(key) +
           " before the work was done: its release has failed, as when the server has crashed";
}

[[nodiscard]] inline std::string words_of_outage(std::string_view key, Duration outage,
                                                 std::string_view cause) {
    return "kunci: still waiting for " + printable(key) + ", after " +
           std::to_string(std::chrono::floor<std::chrono::seconds>(outage).count()) +
           " s of failures: " + std::string{cause};
}

[[nodiscard]] inline std::string words_of_omitted_losses(std::size_t losses) {
    return "kunci: further locks that were lost or may have been, and have had no line: " +
           std::to_string(losses);
}

/// Makes one line of `words`, whatever a server has put into them.
[[nodiscard]] inline std::string line_of(std::string_view words, LineThrottle::Pass pass = {}) {
    constexpr std::size_t longest =
        900;  // so that the line stays within PIPE_BUF of Linux, even if all is escaped
    std::string line =
        escaped(cut_between_characters(words, longest)) + (words.size() > longest ? "..." : "");
    if (pass.omitted != 0) line += " (and " + std::to_string(pass.omitted) + " more like this)";
    if (pass.begins_pause) {
        line += " (further ones of this burst are only counted)";
    }
    return line + '\n';
}

}  // namespace kunci::detail::protocol
