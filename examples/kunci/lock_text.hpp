#pragma once

// The state of a lock, for people and for scripts.

#include "answers.hpp"
#include "durations.hpp"
#include "history.hpp"
#include "last_runs.hpp"
#include "lock_state.hpp"
#include "messages.hpp"
#include "next_run.hpp"
#include "terminal_width.hpp"

#include <algorithm>
#include <cstddef>
#include <iomanip>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::command {

[[nodiscard]] inline const char* name_of(State state) {
    switch (state) {
        case State::free:
            return "free";
        case State::held:
            return "held";
        case State::released:
            return "released";
        case State::foreign:
            return "foreign";
        case State::unknown:
            break;
    }
    return "unknown";
}

/// How long the current holder has had a lock.
struct Age {
    milliseconds time;
    std::string bound;  ///< "at least", "at most", or empty if the time is exact.

    [[nodiscard]] std::string since() const {
        const char* side = bound == "at least" ? " or earlier" : " or later";
        return time_of_day(wall_clock() - time) + (bound.empty() ? "" : side);
    }
    [[nodiscard]] std::string text() const { return (bound.empty() ? "" : bound + ' ') + readable(time); }
};

[[nodiscard]] inline std::optional<Age> age_of(const LockState& lock) {
    const auto until_now = [](Moment since, Moment now) { return std::max(now - since, milliseconds{0}); };
    if (const auto holder = lock.recorded_holder())
        return Age{until_now(holder->since, this_moment()), holder->is_exact ? "" : "at least"};
    if (lock.state != State::held || lock.is_shared()) return std::nullopt;
    if (lock.fencing_token <= 0) {
        if (!lock.watched_since) return std::nullopt;
        return Age{until_now(*lock.watched_since, this_moment()), "at least"};
    }
    // A fencing token is the time of its grant in microseconds. A later holder may have come without one.
    return Age{until_now(Moment{lock.fencing_token / 1000}, wall_clock()), "at most"};
}

[[nodiscard]] inline std::string headline(const LockState& lock) {
    if (lock.may_be_shared()) return "shared, or held by another library";
    if (lock.is_of_other_library()) return "held by another library";
    switch (lock.state) {
        case State::released:
            return "released, but kept taken for a while";
        case State::foreign:
            return "taken by something that is no lock of kunci";
        case State::unknown:
            return "unknown, since too few servers answer";
        case State::free:
        case State::held:
            break;
    }
    if (lock.state == State::free) return "free";
    return lock.is_shared() ? "held, shared" : "held";
}

[[nodiscard]] inline std::string label_in_words(const std::string& label) {
    return label.empty() ? "no label" : label;
}

/// Returns, for example, "web-1, web-2".
[[nodiscard]] inline std::string labels_in_words(const LockHolders& holders) {
    std::vector<std::string> labels;
    for (const LockHolder& each : holders.list) labels.push_back(label_in_words(each.label));
    std::ranges::sort(labels);
    return first_few(labels);
}

[[nodiscard]] inline std::string limit_in_words(const LockHolders& holders) {
    return holders.limit ? std::to_string(*holders.limit) : "none";
}

/// Returns, for example, "2 holders (web-1, web-2), with a limit of 3".
[[nodiscard]] inline std::string sharers_in_words(const LockHolders& holders) {
    std::string text = counted(holders.count, "holder");
    if (!holders.list.empty()) text += " (" + labels_in_words(holders) + ')';
    if (holders.reserved > 0) text += ", " + counted(holders.reserved, "place") + " reserved";
    if (holders.kept > 0) text += ", " + counted(holders.kept, "place") + " kept taken";
    return holders.limit ? text + ", with a limit of " + std::to_string(*holders.limit) : text;
}

/// Returns, for example, "; 2 in the queue". Empty if no waiter is known.
[[nodiscard]] inline std::string note_on_waiters(const LockState& lock) {
    const std::size_t waiters = lock.holders ? lock.holders->waiters.value_or(0) : 0;
    return waiters > 0 ? "; " + std::to_string(waiters) + " in the queue" : "";
}

/// Returns, for example, "; kept by process 4711 (worker)". Empty while the command itself runs.
[[nodiscard]] inline std::string note_on_leftover(const LockState& lock) {
    const auto leftover = lock.leftover();
    return leftover ? "; kept by " + leftover->text() : "";
}

/// Calls `line` with the name and the text of each fact about a shared lock.
void describe_sharers(const LockHolders& holders, const auto& line) {
    line("holders", std::to_string(holders.count));
    line("limit", limit_in_words(holders));
    for (const LockHolder& each : holders.list)
        line("holder",
             printable(label_in_words(each.label)) + ", with " + readable(each.time_left) + " left");
    if (holders.count > holders.list.size())
        line("not listed", std::to_string(holders.count - holders.list.size()));
    if (holders.reserved > 0) line("reserved", counted(holders.reserved, "place") + ", for waiters");
    if (holders.kept > 0) line("kept taken", counted(holders.kept, "place") + ", after a release");
}

/// Returns a human-readable description, one fact per line.
[[nodiscard]] inline std::string describe(const LockState& lock, LineWidth limit = std::nullopt) {
    std::ostringstream text;
    const auto line = [&text, limit](const std::string& name, const std::string& fact) {
        std::ostringstream lead;
        lead << "  " << std::left << std::setw(19) << name << ' ';
        text << wrapped(lead.str(), fact, limit);
    };
    text << wrapped(printable(lock.key) + ": ", headline(lock), limit);
    const LockHolders holders = lock.holders.value_or(LockHolders{});
    if (holders.shared) {
        describe_sharers(holders, line);
    } else if (lock.is_reserved()) {
        line("reserved", "for the next waiter");
    } else if (lock.state == State::held) {
        line("holder", printable(label_in_words(lock.label)));
    }
    if (const auto leftover = lock.leftover())
        line("kept by", printable(leftover->text()) + ", which the command has left behind");
    if (const std::size_t waiters = holders.waiters.value_or(0); waiters > 0)
        line("waiters", counted(waiters, "client"));
    if (const auto age = age_of(lock); age && !lock.is_reserved())
        line("held for", age->text() + ", since " + age->since());
    if (const auto usual = lock.history.usual_duration()) line("usually takes", readable(*usual));
    const std::string endless = "unlimited: nobody else will ever get it; see kunci break";
    if (lock.on_servers > 0) line("time left", lock.never_ends() ? endless : readable(lock.time_left));
    if (lock.on_servers > 0 && lock.servers > 1) {
        line("on", std::to_string(lock.on_servers) + " of " + std::to_string(lock.servers) + " servers");
    }
    if (lock.fencing_token > 0) line("last fencing token", std::to_string(lock.fencing_token));
    for (const LastRun& run : lock.last_runs) line("once per " + readable(run.period), describe(run));
    if (const auto& next = lock.next_run) {
        line("next run", describe(*next));
        if (!next->last_holder.empty()) line("last run on", printable(next->last_holder));
    }
    return text.str();
}

/// Returns the fields that come from `LockState::holders`.
[[nodiscard]] inline Json json_of(const std::optional<LockHolders>& known) {
    const LockHolders holders = known.value_or(LockHolders{});
    Json list = Json::array();
    for (const LockHolder& each : holders.list) {
        list.push_back(
            {{"label", each.label.empty() ? Json{} : Json(each.label)},
             {"ttl_ms", each.time_left == milliseconds::max() ? Json{} : Json(each.time_left.count())}});
    }
    Json fields{{"shared", holders.shared},
                {"limit", holders.limit ? Json(*holders.limit) : Json{}},
                {"holder_count", holders.count},
                {"holders", list},
                {"reserved", holders.reserved},
                {"kept", holders.kept},
                {"waiters", holders.waiters ? Json(*holders.waiters) : Json{}}};
    if (!known) std::fill(fields.begin(), fields.end(), Json{});
    return fields;
}

[[nodiscard]] inline Json json_of(const LastRuns& runs) {
    Json list = Json::array();
    for (const LastRun& run : runs) {
        list.push_back({{"period_ms", run.period.count()},
                        {"holder", run.holder},
                        {"began_at", on_wall_clock(run.began_at).count()},
                        {"next_at", on_wall_clock(run.next_at).count()},
                        {"exit_code", run.exit_code ? Json(*run.exit_code) : Json{}},
                        {"running", run.is_running}});
    }
    return list;
}

/// Fields that are unknown or do not apply are null.
[[nodiscard]] inline Json json_of(const LockState& lock) {
    const bool ends = lock.on_servers > 0 && !lock.never_ends();
    const auto age = age_of(lock);
    const auto usual = lock.history.usual_duration();
    const auto leftover = lock.leftover();
    Json fields{{"key", lock.key},
                {"state", name_of(lock.shown_state())},
                {"other_library", lock.is_of_other_library()},
                {"holder", lock.label.empty() ? Json{} : Json(lock.label)},
                {"ttl_ms", ends ? Json(lock.time_left.count()) : Json{}},
                {"never_ends", lock.never_ends()},
                {"fencing_token", lock.fencing_token > 0 ? Json(lock.fencing_token) : Json{}},
                {"on_servers", lock.on_servers},
                {"servers", lock.servers},
                {"held_ms", age ? Json(age->time.count()) : Json{}},
                {"held_ms_is", age ? Json(age->bound.empty() ? "exact" : age->bound) : Json{}},
                {"usual_ms", usual ? Json(usual->count()) : Json{}},
                {"kept_by", leftover ? Json{{"pid", leftover->id}, {"name", leftover->name}} : Json{}},
                {"once_per", json_of(lock.last_runs)},
                {"run_every", lock.next_run ? json_of(*lock.next_run) : Json{}}};
    fields.update(json_of(lock.holders));
    return fields;
}

}  // namespace kunci::command
