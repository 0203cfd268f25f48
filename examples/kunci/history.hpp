#pragma once

// The record of who holds a lock since when, and how long its job usually takes. It only serves messages:
// nothing fails if the Redis user may not use its key.

#include <kunci/adapters/admin/impl/own_keys.hpp>
#include <kunci/admin.hpp>
#include <kunci/detail/companion_key.hpp>

#include "answers.hpp"
#include "durations.hpp"
#include "leftover.hpp"
#include "record.hpp"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

[[nodiscard]] inline std::string history_key(std::string_view lock_key) {
    return std::string{detail::companion_key(detail::admin::history_prefix, lock_key).view()};
}

/// Returns the `scripts::holder_digest` of an exclusive holder, or 0. Both that and the tenure begin the SHA-1 of its token.
[[nodiscard]] inline std::int64_t holder_digest_in(const LockStatus& lock) {
    const std::string digits = lock.tenure.substr(0, 8);
    std::int64_t digest = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), digest, 16);
    return digest;
}

struct History {
    struct Holder {
        std::int64_t digest = 0;  ///< Of its token, which must stay secret.
        Moment since = {};
        bool is_exact = false;  ///< If false, `since` is when a skipped job first saw this holder.
        bool leads = false;     ///< It runs with --restart, so it is meant to hold the lock for ever.
        std::optional<Moment> reported_at = {};
        std::optional<Leftover> leftover = {};
    };

    std::optional<Holder> holder = {};
    std::vector<milliseconds> durations = {};  ///< Of the last successful runs, oldest first.

    /// Returns the holder if it is that of `lock`.
    [[nodiscard]] std::optional<Holder> holder_of(const LockStatus& lock) const {
        const bool is_exclusive = lock.state == LockStatus::State::held && !lock.has_other_type;
        return is_exclusive && holder && holder->digest == holder_digest_in(lock) ? holder : std::nullopt;
    }

    void add_duration(milliseconds duration) {
        constexpr std::ptrdiff_t most = 5;
        durations.push_back(duration);
        if (std::ssize(durations) > most) durations.erase(durations.begin(), durations.end() - most);
    }

    /// Returns the median duration, if there are at least three.
    [[nodiscard]] std::optional<milliseconds> usual_duration() const {
        if (durations.size() < 3) return std::nullopt;
        std::vector<milliseconds> sorted = durations;
        std::ranges::sort(sorted);
        return sorted[sorted.size() / 2];
    }
};

[[nodiscard]] inline History history_in(const Record& record) {
    const Json& document = record.document();
    History history;
    const auto digest = number_of(document, "holder");
    const auto since = record.moment_of(document, "since_at");
    if (digest && since) {
        const std::string kind = string_of(document, "kind");
        history.holder = {*digest, *since, kind != "seen", kind == "leader",
                          record.moment_of(document, "reported_at")};
        if (const auto id = number_of(document, "leftover_id"))
            history.holder->leftover = {*id, string_of(document, "leftover_name")};
    }
    if (const auto runs = document.find("runs"); runs != document.end()) {
        for (const Json& run : *runs) {
            if (const auto duration = number_of(run, "took_ms"))
                history.add_duration(milliseconds{*duration});
        }
    }
    return history;
}

[[nodiscard]] inline Json json_of(const History& history) {
    Json content = Json::object();
    if (const auto& holder = history.holder) {
        content["holder"] = holder->digest;
        content["kind"] = holder->leads ? "leader" : holder->is_exact ? "job" : "seen";
        content["since_at"] = holder->since.count();
        if (holder->reported_at) content["reported_at"] = holder->reported_at->count();
        if (holder->leftover) {
            content["leftover_id"] = holder->leftover->id;
            content["leftover_name"] = holder->leftover->name;
        }
    }
    for (const milliseconds each : history.durations) content["runs"].push_back({{"took_ms", each.count()}});
    return content;
}

}  // namespace kunci::command
