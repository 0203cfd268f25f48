#pragma once

// The keys that kunci keeps beside locks, and its marks. examples/guide/reference/keys.md describes them.

#include <kunci/detail/companion_key.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <string_view>

namespace kunci::detail::admin {

/// For the records of `kunci run`: of a lock's holder and durations, and of a job's last runs.
inline constexpr std::string_view history_prefix = "history:";
inline constexpr std::string_view last_runs_suffix = "@last-run";

/// The value of a time slot begins with this. 1.0.0 wrote such a key for each run of `kunci run --once-per`.
/// It lasts for the job's period and a day, so a server may still have it.
inline constexpr std::string_view time_slot_mark = "see-last-run/";

/// The longest notice period for which a broken lock has the value `released`. Each version takes a `released` that has
/// more time left for the rest of `hold_at_least`, and so would end it at once.
inline constexpr TimeSpan longest_short_notice = std::chrono::milliseconds{1500};

/// What keeps a broken lock taken for a longer notice period. Unlike `released`, it tells later breaks that a
/// holder may be at work. It is a token with a label, so a status shows it as a holder.
inline constexpr std::string_view long_notice_label = "being broken";
inline constexpr std::string_view long_notice_mark = "00000000000000000000000000000001/being broken";

/// Whether `key` has the name of a time slot. A lock may have it too.
[[nodiscard]] inline bool is_named_like_time_slot(std::string_view key) {
    constexpr std::string_view form = "@0000-00-00T00:00:00";
    if (key.ends_with('Z')) key.remove_suffix(1);
    const auto fits = [](char wanted, char found) {
        return wanted == '0' ? found >= '0' && found <= '9' : found == wanted;
    };
    return key.size() >= form.size() && std::ranges::equal(form, key.substr(key.size() - form.size()), fits);
}

/// Whether the name of `key` shows that it is no lock. With an empty key prefix, a search for locks finds all of them.
[[nodiscard]] inline bool is_bookkeeping(std::string_view key) {
    const auto is_companion = [key](std::string_view prefix) {
        return key.starts_with(prefix) && key.find_first_of("{:", prefix.size()) == prefix.size();
    };
    constexpr std::array<std::string_view, 7> prefixes{
        "fence:",       "fenced:",        "fenced-value:", history_prefix,
        waiters_prefix, "waiters-order:", "waiters-alive:"};
    return key.ends_with(last_runs_suffix) || key.ends_with(next_run_suffix) ||
           key.ends_with(run_request_suffix) || key.ends_with(claim_suffix) ||
           std::ranges::any_of(prefixes, is_companion);
}

}  // namespace kunci::detail::admin
