#pragma once

// Durations and times of day, as people read them.

#include <kunci/parse_time.hpp>
#include <kunci/time.hpp>

#include "terminal_width.hpp"

#include <time.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <cstdio>
#include <ctime>
#include <string>

namespace kunci::command {

using std::chrono::milliseconds;

/// Formats a duration so that `parse_time` accepts it, for example "0.25ms", "27.43s" or "1h30m". From a
/// minute on, it is rounded down to its two largest units.
[[nodiscard]] inline std::string readable(std::chrono::duration<double, std::milli> time) {
    using detail::time_units;
    using detail::TimeUnit;
    std::array<char, 64> text{};
    if (time < std::chrono::minutes{1}) {
        const bool in_seconds = time >= std::chrono::seconds{1};
        const double hundredths = std::floor(in_seconds ? time.count() / 10 : time.count() * 100);
        std::snprintf(text.data(), text.size(), "%g%s", hundredths / 100, in_seconds ? "s" : "ms");
        return text.data();
    }
    const auto fits = [time](const TimeUnit& unit) { return time >= unit.length; };
    const TimeUnit* large = std::find_if(&time_units[1], &time_units.back(), fits);  // no weeks
    const TimeUnit* small = large + 1;
    const double whole = std::floor(time / large->length);
    const double rest = std::floor((time - whole * large->length) / small->length);
    std::snprintf(text.data(), text.size(), rest >= 1 ? "%.0f%s%.0f%s" : "%.0f%s", whole,
                  large->names[0].data(), rest, small->names[0].data());
    return text.data();
}

/// A point in time, as the time since 1970 on the clock of `this_moment()`.
using Moment = milliseconds;

[[nodiscard]] inline Moment wall_clock() {
    return std::chrono::floor<milliseconds>(std::chrono::system_clock::now().time_since_epoch());
}

/// Returns `time` on a clock that starts at the wall clock's time, and does not follow when that is set.
[[nodiscard]] inline Moment moment_at(TimePoint time) {
    static const Moment first = wall_clock();
    static const TimePoint start = SteadyClock::now();
    return first + std::chrono::floor<milliseconds>(time - start);
}

[[nodiscard]] inline Moment this_moment() {
    return moment_at(SteadyClock::now());
}

/// Returns `moment` as the wall clock would show it now.
[[nodiscard]] inline Moment on_wall_clock(Moment moment) {
    return moment + wall_clock() - this_moment();
}

/// Formats a time of the wall clock as local time: "18:30:00" for today, else "2026-12-20 18:30:00". On a terminal,
/// the zone follows.
[[nodiscard]] inline std::string time_of_day(Moment on_wall) {
    const auto format = [](Moment moment, const char* pattern) {
        const std::time_t seconds = std::chrono::floor<std::chrono::seconds>(moment).count();
        std::tm local{};
        ::localtime_r(&seconds, &local);
        std::array<char, 64> text{};
        return std::string{text.data(), std::strftime(text.data(), text.size(), pattern, &local)};
    };
    const bool is_today = format(on_wall, "%F") == format(wall_clock(), "%F");
    return format(on_wall, is_today ? "%T" : "%F %T") + (prints_to_terminal() ? format(on_wall, " %Z") : "");
}

}  // namespace kunci::command
