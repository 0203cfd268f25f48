#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <optional>
#include <string>
#include <utility>

namespace kunci::detail::protocol {

/// Decides when one server of a Redlock counts as missed (unavailable), and when to report that. A state
/// machine: it uses no clock, thread or socket.
class NodeHealth {
  public:
    /// Even a healthy server has slight failures: a quorum was faster, or an idle connection was closed. They
    /// count only if this many occur in a row, over at least `times::slight_failures_last`.
    static constexpr std::size_t slight_failures = 3;

    enum class Change { missed, back };

    /// Records the outcome of any command. May throw `std::bad_alloc`.
    void note(const Outcome& outcome, TimePoint now) {
        std::optional<Verdict> failure = failure_in(outcome);
        if (!failure) return note_answer(shows_a_write(outcome.reply()));
        if (note_failure(failure->code, failure->is_from_server(), now)) cause_ = *std::move(failure);
    }
    /// The outcome that made the server count as missed.
    [[nodiscard]] const Verdict& cause() const { return cause_; }

    /// Records a successful reply. `wrote`: the server has changed a key. A server that has rejected commands
    /// recovers only by a write, because a replica answers reads too.
    void note_answer(bool wrote) {
        if (refuses_ && !wrote) return;
        failures_ = 0;
        refuses_ = is_missed_ = false;
    }

    /// Records a failure. `refused`: the server replied with an error. Returns whether this failure makes the
    /// server count as missed.
    bool note_failure(Errc code, bool refused, TimePoint now) {
        refuses_ |= refused;
        if (code == Errc::cancelled || is_missed_) return false;
        if (failures_++ == 0) failing_since_ = now;
        const bool is_slight = code == Errc::not_sent_in_time || code == Errc::connection_lost;
        const bool lasts =
            failures_ >= slight_failures && now - failing_since_ >= times::slight_failures_last;
        is_missed_ = lasts || !is_slight;
        return is_missed_;
    }

    /// Returns the change to report now, if any, and marks it as reported.
    [[nodiscard]] std::optional<Change> take_change(TimePoint now) {
        if (is_missed_ == reported_missed_ || (is_missed_ && now < quiet_until_)) return std::nullopt;
        reported_missed_ = is_missed_;
        if (!is_missed_) return Change::back;
        quiet_until_ = saturating_add(now, times::between_missed_reports);
        return Change::missed;
    }

  private:
    [[nodiscard]] static std::optional<Verdict> failure_in(const Outcome& outcome) {
        if (!outcome.has_reply()) return interpret_fault(outcome.fault());
        if (!is_error(outcome)) return std::nullopt;
        Verdict verdict = interpret_error(std::string{without_arguments(outcome.reply().text())});
        if (verdict.is_definite() || verdict.answer == Verdict::Answer::no_script) return std::nullopt;
        verdict.in_reply = true;
        return verdict;
    }

    /// Whether `reply` confirms a SET, a claim, a refresh or a release.
    [[nodiscard]] static bool shows_a_write(const Reply& reply) {
        const Reply& first = reply.elements().empty() ? reply : reply.elements().front();
        return first.is(Reply::Kind::status) || (first.is(Reply::Kind::integer) && first.integer() > 0);
    }

    Verdict cause_;
    std::size_t failures_ = 0;  // in a row
    TimePoint failing_since_;
    TimePoint quiet_until_ = TimePoint::min();
    bool refuses_ = false;
    bool is_missed_ = false;
    bool reported_missed_ = false;
};

}  // namespace kunci::detail::protocol
