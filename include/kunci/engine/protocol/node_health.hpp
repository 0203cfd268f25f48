#pragma once

#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <optional>

namespace kunci::protocol {

/// Decides when one server of a Redlock counts as missed, and when that is told. A state machine without clock, thread or socket.
class NodeHealth {
  public:
    /// A server that comes and goes is told missed only once in this time.
    static constexpr Duration quiet_time = std::chrono::seconds{10};
    /// A healthy server has slight failures, too: a quorum was quicker, or an idle connection was closed. So many in a row count, if
    /// they go on for `slight_failures_last`.
    static constexpr std::size_t slight_failures = 3;
    static constexpr Duration slight_failures_last = std::chrono::seconds{1};

    enum class News { missed, back };

    /// `wrote`: the server has changed a key. After it has refused commands, only that counts: a replica answers reads, too.
    void note_answer(bool wrote) {
        if (refuses_ && !wrote) return;
        failures_ = 0;
        refuses_ = is_missed_ = false;
    }

    /// `refused`: the server has answered with an error. Returns whether this failure makes it missed.
    bool note_failure(Errc code, bool refused, TimePoint now) {
        refuses_ |= refused;
        if (code == Errc::cancelled || is_missed_) return false;
        if (failures_++ == 0) failing_since_ = now;
        const bool is_slight = code == Errc::not_sent_in_time || code == Errc::connection_lost;
        const bool lasts = failures_ >= slight_failures && now - failing_since_ >= slight_failures_last;
        is_missed_ = lasts || !is_slight;
        return is_missed_;
    }

    /// What to tell now, if anything. Then it counts as told.
    [[nodiscard]] std::optional<News> take_news(TimePoint now) {
        if (is_missed_ == told_missed_ || (is_missed_ && now < quiet_until_)) return std::nullopt;
        told_missed_ = is_missed_;
        if (!is_missed_) return News::back;
        quiet_until_ = saturating_add(now, quiet_time);
        return News::missed;
    }

  private:
    std::size_t failures_ = 0;  // in a row
    TimePoint failing_since_;
    TimePoint quiet_until_ = (TimePoint::min)();
    bool refuses_ = false;
    bool is_missed_ = false;
    bool told_missed_ = false;
};

}  // namespace kunci::protocol
