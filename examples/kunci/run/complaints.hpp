#pragma once

// A job that finds its lock held is skipped in silence, because another machine runs it. This file finds the
// cases in which that is not so, and somebody has to be told.

#include <kunci/kunci.hpp>

#include "../durations.hpp"
#include "../history.hpp"
#include "../lock_state.hpp"
#include "../lock_text.hpp"
#include "../options.hpp"
#include "../record.hpp"
#include "../server_set.hpp"
#include "outer_runs.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>

namespace kunci::command {

/// If this is false, `complaint_about_key` has none. It costs each server one request.
[[nodiscard]] inline bool lacks_expiry_anywhere(const std::string& key, ServerSet& servers,
                                                const Haste& haste) {
    const Command read = Command{"PTTL"}.add_key(servers.key_prefix() + key);
    return std::ranges::any_of(servers.ask({read}, haste), [](const Outcomes& server) {
        const Outcome& outcome = server.of_commands.front();
        return outcome.has_reply() && outcome.reply().integer() == -1;
    });
}

/// Returns a complaint if the key never expires. A key with an expiry is a held lock, also if another library wrote it.
[[nodiscard]] inline std::optional<std::string> complaint_about_key(const LockState& lock) {
    if (!lock.is_stuck) return std::nullopt;
    const std::string cure = lock.tenure.empty() && !lock.is_shared() ? "redis-cli del" : "kunci break";
    const std::string rest = ", so the command cannot run; see kunci status, and " + cure;
    if (lock.shown_state() == State::foreign)
        return lock.key + " is " + headline(lock) + " and has no expiry" + rest;
    return "the lock " + lock.key + " has no expiry" + rest;
}

/// Returns, for example, "job is held by web-3:4711".
[[nodiscard]] inline std::string holder_in_words(const LockState& lock) {
    if (lock.state == State::released || lock.state == State::foreign)
        return lock.key + " is " + headline(lock);
    if (lock.is_shared())
        return lock.key + " is shared by " + sharers_in_words(*lock.holders) + note_on_waiters(lock);
    return lock.key + " is held by " + (lock.label.empty() ? "somebody else" : lock.label);
}

/// Returns, for example, "job is held by web-3:4711, for 2m5s now".
[[nodiscard]] inline std::string holder_and_age(const LockState& lock) {
    const auto age = age_of(lock);
    return holder_in_words(lock) + (age ? ", for " + age->text() + " now" : "") + note_on_leftover(lock);
}

/// Returns a complaint if this skip costs an outer run its period, in which no machine then does the work.
[[nodiscard]] inline std::optional<std::string> complaint_about_period(const LockState& lock,
                                                                       const OuterRuns& outer) {
    if (outer.periodic_key.empty()) return std::nullopt;
    return holder_and_age(lock) + ", so the command is skipped, but " + outer.periodic_key +
           " counts as run for its --once-per; give the inner kunci --wait-timeout, or the outer one "
           "--retry-failed";
}

/// Returns a complaint for a reader that only a waiter has kept out. No machine does its work, nor any other instead.
[[nodiscard]] inline std::optional<std::string> complaint_about_waiter(const LockState& lock,
                                                                       const RunOptions& options) {
    const bool could_share =
        options.lock.shared && !options.lock.limit && lock.is_shared() && !lock.holders->limit;
    if (!could_share || lock.holders->waiters.value_or(0) == 0) return std::nullopt;
    return "the command is skipped, since a writer waits for the lock: " + holder_in_words(lock) +
           "; see kunci status, and --wait-timeout";
}

/// For a job with --once-per that no machine has begun, and that has stopped waiting for its lock.
[[nodiscard]] inline std::string complaint_about_due_job(const LockState& lock, milliseconds waited) {
    return "the job is due, but is skipped after a wait of " + readable(waited) + ": " +
           holder_and_age(lock) + "; see kunci status, and --wait-timeout";
}

/// Returns for how long a holder may have the lock before it is reported.
[[nodiscard]] inline milliseconds longest_tenure(const History& history, const RunOptions& options) {
    if (options.warn_after) return std::chrono::floor<milliseconds>(options.warn_after->value());
    constexpr milliseconds least =
        std::chrono::seconds{10};  // load alone can make a short job ten times slower
    constexpr milliseconds most = std::chrono::days{1};
    return std::clamp(10 * history.usual_duration().value_or(most), least, most);
}

/// Returns a complaint if the holder has had the lock for too long, at most once a day for each holder. Notes
/// a holder that the history does not know, so that a later firing can tell its age.
///
/// The history knows one holder. So those of a shared lock are never reported, and they note nobody.
[[nodiscard]] inline std::optional<std::string> complaint_about_holder(const LockState& lock,
                                                                       const RunOptions& options,
                                                                       ServerSet& servers,
                                                                       const Haste& haste) {
    if (lock.state != State::held || lock.has_other_type || !options.keeps_history()) return std::nullopt;
    const Moment now = this_moment();
    History history = lock.history;
    const std::optional<History::Holder> known = lock.recorded_holder();
    if (!known && options.shares()) return std::nullopt;
    History::Holder holder{holder_digest_in(lock), now};
    if (known) {
        holder = *known;
        // Less than a day, so that each firing of a daily job reports.
        const bool is_reported = holder.reported_at && now - *holder.reported_at < std::chrono::hours{22};
        if (holder.leads || is_reported || now - holder.since <= longest_tenure(history, options))
            return std::nullopt;
        holder.reported_at = now;
    }
    history.holder = holder;
    try {
        // Until a later firing can judge it. Without --once-per, the job is taken for a weekly one.
        const Duration interval = std::max({Duration{std::chrono::days{7}}, options.once_per.value(),
                                            options.warn_after.value_or(TimeSpan{}).value()});
        const milliseconds kept_for = 2 * std::chrono::floor<milliseconds>(interval);
        Record{lock.history_record}.annotate(servers, json_of(history), kept_for, haste);
    } catch (const Error&) {  // NOLINT(bugprone-empty-catch): the next firing tries again
    }
    if (!known) return std::nullopt;
    const auto usual = history.usual_duration();
    return holder_and_age(lock) + (usual ? "; it usually takes " + readable(*usual) : "") +
           "; if it hangs, end it or see kunci break; if not, see --warn-after";
}

}  // namespace kunci::command
