#pragma once

#include <kunci/kunci.hpp>

#include "options.hpp"

#include <time.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>

namespace kunci::command {

/// Returns the name of the time slot that contains `now`, such as "2026-12-20T13:05:00". A day is divided
/// into slots of `length`. Machines compute the same name for the same crontab line even if their clocks
/// differ, because each machine reads the same clock as its cron.
///
/// Slots of up to an hour are counted in UTC, so that time zones do not matter. Longer slots are counted in
/// local time, where a job's hour stays the same when daylight saving time begins.
[[nodiscard]] inline std::string slot_of(std::time_t now, TimeSpan length) {
    const auto seconds = std::chrono::floor<std::chrono::seconds>(length.value());
    if (seconds.count() < 1 || seconds != length.value() ||
        std::chrono::hours{24} % seconds != std::chrono::seconds{0}) {
        throw std::invalid_argument(
            "kunci: --once-per must be a part of a day in whole seconds, as 1m, 5m, 1h, 6h or 1d");
    }
    const bool is_local = seconds > std::chrono::hours{1};
    std::tm time{};
    static_cast<void>(is_local ? ::localtime_r(&now, &time) : ::gmtime_r(&now, &time));
    const long of_day = (time.tm_hour * 60L + time.tm_min) * 60 + (std::min)(time.tm_sec, 59);
    const long begin = of_day / seconds.count() * seconds.count();
    std::array<char, 64> text{};
    std::snprintf(text.data(), text.size(), "%04d-%02d-%02dT%02ld:%02ld:%02ld%s", time.tm_year + 1900,
                  time.tm_mon + 1, time.tm_mday, begin / 3600, begin / 60 % 60, begin % 60,
                  is_local ? "" : "Z");
    return text.data();
}

[[nodiscard]] inline bool is_slot_key(std::string_view key) {
    constexpr std::string_view form = "@0000-00-00T00:00:00";
    if (key.ends_with('Z')) key.remove_suffix(1);
    const auto fits = [](char wanted, char found) {
        return wanted == '0' ? found >= '0' && found <= '9' : found == wanted;
    };
    return key.size() >= form.size() && std::ranges::equal(form, key.substr(key.size() - form.size()), fits);
}

/// The exclusive right to run the command in one time slot. Unless `use()` was called, the destructor frees
/// the slot for another machine.
class Slot {
  public:
    /// Claims the current slot. Retries after server errors for up to `wait_timeout`, as for the lock itself.
    /// Throws `LockAcquisitionFailed` at once if the slot is taken.
    Slot(LockOperations& locks, const RunOptions& options, const std::stop_token& cancel) : locks_{locks} {
        const std::string key = options.key + '@' + slot_of(::time(nullptr), options.once_per);
        const TimeSpan ttl = options.once_per.value() + longest_clock_error;
        const TimePoint until = saturating_add(locks.now(), options.lock.wait_timeout);
        while (true) {
            try {
                token_ = locks.acquire(key, {.ttl = ttl, .cancel = cancel});
                return;
            } catch (const LockAcquisitionFailed& taken) {
                throw LockAcquisitionFailed{
                    "kunci: " + key + " has had its run; without --once-per it runs again",
                    taken.holder_ttl(), taken.attempts()};
            } catch (const Error& error) {
                const bool may_pass = error.code() == Errc::unreachable ||
                                      error.code() == Errc::maybe_executed ||
                                      error.code() == Errc::server_refused;
                if (!may_pass || locks.now() >= until) throw;
            }
            std::mutex mutex;
            std::unique_lock lock{mutex};
            const Duration pause =
                (std::min)(options.lock.retry_interval.value(), Duration{std::chrono::seconds{1}});
            std::condition_variable_any{}.wait_for(lock, cancel, pause, [] { return false; });
        }
    }
    Slot(const Slot&) = delete;
    Slot& operator=(const Slot&) = delete;
    ~Slot() {
        std::error_code ignored;  // on failure the slot stays unused, which still meets "at most once"
        if (!used_) static_cast<void>(locks_.release(*token_, ignored));
    }

    void use() { used_ = true; }

  private:
    static constexpr std::chrono::hours longest_clock_error{24};

    LockOperations& locks_;
    std::optional<LockToken> token_;
    bool used_ = false;
};

}  // namespace kunci::command
