#pragma once

// What `kunci break` says to a person, for one lock and for many.

#include <kunci/adapters/admin/impl/own_keys.hpp>
#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/admin.hpp>

#include "../durations.hpp"
#include "../messages.hpp"
#include "../options.hpp"
#include "../progress.hpp"

#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <iostream>
#include <sstream>
#include <stdexcept>
#include <string>

namespace kunci::command {

/// Whether the locks are described before the break. With --json that goes to stderr, and only serves the question.
[[nodiscard]] inline bool is_shown_first(const BreakOptions& options) {
    return !options.json || !(options.yes || options.dry_run);
}

/// True for "y" and "yes", in any case and with any blanks around them.
[[nodiscard]] inline bool is_yes(const std::string& answer) {
    std::istringstream words{answer};
    std::string word;
    std::string further_word;
    words >> word >> further_word;
    for (char& each : word) each = static_cast<char>(std::tolower(static_cast<unsigned char>(each)));
    return (word == "y" || word == "yes") && further_word.empty();
}

/// Throws `std::invalid_argument` if it must ask, and stdin is no terminal.
[[nodiscard]] inline bool is_confirmed(const std::string& question, const BreakOptions& options) {
    if (options.yes) return true;
    if (::isatty(STDIN_FILENO) != 1)
        throw std::invalid_argument("nobody is there to be asked; to break it, add --yes");
    say(question + " [y/N]");
    std::string answer;
    std::getline(std::cin, answer);
    return is_yes(answer);
}

/// Returns the result of `run`, which gets the library's options for the break. A terminal shows how far it has come.
auto with_progress(const BreakOptions& options, const auto& run) {
    ProgressLine line;
    const auto show = [&line](const BreakProgress& progress) {
        if (progress.done < progress.total)
            return line.show("took " + std::to_string(progress.done) + " of " +
                             counted(progress.total, "lock"));
        line.show("the notice ends in " +
                  readable(std::chrono::ceil<std::chrono::seconds>(progress.time_left)) +
                  ", even if you stop kunci now");
    };
    return run(kunci::BreakOptions{.notice = options.notice, .on_progress = show});
}

/// Whether the notice period of an earlier break keeps the lock taken.
[[nodiscard]] inline bool is_being_broken(const LockStatus& lock) {
    const auto has_notice = [](const auto& holder) {
        return holder.label == detail::admin::long_notice_label;
    };
    if (!lock.is_shared()) return has_notice(lock);
    return !lock.holders->list.empty() && std::ranges::all_of(lock.holders->list, has_notice);
}
inline constexpr const char* words_of_earlier_break =
    "not broken: the notice of an earlier break is still running; --notice 0 ends it";

/// Whether a guard may lose `lock` by this break.
[[nodiscard]] inline bool may_hit_guard(const LockStatus& lock) {
    return detail::admin::may_have_guard(lock) && !is_being_broken(lock);
}

/// Call before the question, if the break `may_hit_guard`.
inline void warn_of_live_holders(const BreakOptions& options) {
    if (options.notice == kunci::BreakOptions::until_lease_ends) return;
    if (!options.notice) {
        say("the break takes up to " + readable(kunci::BreakOptions::default_notice.value()) +
            ", so that a live holder with the default ttl notices it; a dead one needs only --notice 0");
    }
    say(std::string{options.notice ? "a live holder" : "one with a longer ttl"} +
        " may still work beside the next one, for up to a third of its ttl; --notice lease rules that out");
}

}  // namespace kunci::command
