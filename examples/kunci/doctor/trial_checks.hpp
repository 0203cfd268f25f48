#pragma once

// The checks of `kunci doctor` that send commands of their own.

#include <kunci/detail/whole_number.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../history.hpp"
#include "examined_server.hpp"
#include "findings.hpp"
#include "info_checks.hpp"
#include "script_refusals.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>

namespace kunci::command {

[[nodiscard]] inline Finding check_round_trip(ExaminedServer& examined) {
    examined.require({"PING"}, "NOPERM");  // also connects
    std::array<Duration, 5> times{};
    for (Duration& time : times) {
        const TimePoint start = SteadyClock::now();
        examined.ask({"PING"});
        time = SteadyClock::now() - start;
    }
    std::ranges::nth_element(times, times.begin() + 2);
    return {Grade::ok, "reachable", "round trip " + readable(times[2])};
}

/// Checks whether a restart can lose locks. With one server that is a warning, because the holder notices the
/// loss. With several it is an error: a server that has lost a lock must not vote.
[[nodiscard]] inline Finding check_persistence(ExaminedServer& examined, const Info& info) {
    if (examined.options().connection.min_uptime > TimeSpan{}) {
        if (info["aof_enabled"] == "1")
            return {Grade::ok, "persistence", "append-only file, and --min-uptime"};
        return {Grade::ok, "persistence",
                "locks need none, with --min-uptime, but a restart may lose the last runs of --once-per: "
                "a job then runs again in its period",
                "for such jobs, set appendonly yes"};
    }
    const auto may_forget = [](Grade grade, const std::string& why) {
        return Finding{grade, "persistence",
                       why + ": a restart may lose locks that are held, and the last runs of --once-per",
                       "set appendonly yes and appendfsync always, or use --min-uptime with the longest life "
                       "of a key (--ttl plus --lock-delay, or --hold-at-least)"};
    };
    const Grade forgets = examined.options().urls.size() == 1 ? Grade::warn : Grade::bad;
    if (info["aof_enabled"].empty()) return may_forget(Grade::warn, "not known");
    if (info["aof_enabled"] != "1") return may_forget(forgets, "no append-only file");
    const std::string policy = examined.setting("appendfsync");
    if (policy.empty()) {
        return {Grade::warn, "persistence", "append-only file, but appendfsync is not known",
                advice_on_unknown_setting("always")};
    }
    if (policy != "always") return may_forget(forgets, "appendfsync is " + policy);
    return {Grade::ok, "persistence", "append-only file, appendfsync always"};
}

/// Returns a finding if --min-uptime keeps the server from being used. The other checks ignore that option.
[[nodiscard]] inline std::optional<Finding> check_uptime(const ExaminedServer& examined) {
    if (examined.options().connection.min_uptime <= TimeSpan{}) return std::nullopt;
    try {
        examined.require_min_uptime();
        return std::nullopt;
    } catch (const Error& error) {
        if (error.code() == Errc::too_young)
            return Finding{Grade::warn, "uptime", text_of(error),
                           "wait: until then it grants and refreshes no lock"};
        return Finding{Grade::bad, "uptime", text_of(error), "allow INFO, or do without --min-uptime"};
    }
}

/// Returns the number in `reply`, which may be an integer or a string.
[[nodiscard]] inline std::optional<std::int64_t> number_in(const Reply& reply) {
    if (reply.is(Reply::Kind::integer)) return reply.integer();
    return detail::whole_number<std::int64_t>(reply.text());
}

/// Returns the time since 1970 from a reply to TIME. Redis sends two strings, Dragonfly two integers. The
/// result is floating point, so that no reply can make it overflow.
[[nodiscard]] inline std::optional<std::chrono::duration<double>> time_in(const Reply& reply) {
    if (reply.elements().size() != 2) return std::nullopt;
    const std::optional<std::int64_t> seconds = number_in(reply.elements()[0]);
    const std::optional<std::int64_t> microseconds = number_in(reply.elements()[1]);
    if (!seconds || !microseconds) return std::nullopt;
    return std::chrono::duration<double>{static_cast<double>(*seconds) +
                                         static_cast<double>(*microseconds) / 1e6};
}

[[nodiscard]] inline Finding check_clock(ExaminedServer& examined) {
    using std::chrono::system_clock;
    const auto before = system_clock::now();
    const Reply reply = examined.ask({"TIME"});
    const auto half_way = (system_clock::now() - before) / 2;  // the error bound of the measurement
    const auto time = time_in(reply);
    if (!time) {
        return {Grade::warn, "clock", "could not be read",
                is_error(reply, "NOPERM") ? grant(examined.url().user, " +time") : ""};
    }
    const auto ahead = *time - (before + half_way).time_since_epoch();
    const std::string offset =
        readable(std::chrono::abs(ahead)) + (ahead.count() < 0 ? " behind" : " ahead of") + " ours";
    if (std::chrono::abs(ahead) <= std::chrono::milliseconds{500} + half_way)
        return {Grade::ok, "clock", offset};
    return {Grade::warn, "clock", offset + ": fencing tokens of several servers take longer",
            "let NTP set both"};
}

/// Acquires, refreshes and releases a lock. Throws an `Error` if a step fails.
inline void run_trial(LockOperations& locks, const std::string& name, bool fencing) {
    constexpr std::chrono::seconds ttl{10};
    const LockToken token = locks.acquire(name, {.ttl = ttl, .fencing = fencing});
    const bool kept = locks.refresh(token, ttl);
    if (!locks.release(token) || !kept) throw LeaseLost{"a lock was lost within moments"};
}

/// Returns the commands that the scripts of an exclusive lock use.
[[nodiscard]] inline Probes commands_of_locks(std::string_view lock) {
    return {{"get", lock},  {"set", lock, "probe", "px", "10000"},
            {"pttl", lock}, {"pexpire", lock, "10000"},
            {"del", lock},  {"time"}};
}

/// Tries a test lock: first without a fencing token, then with one.
[[nodiscard]] inline Finding check_locks(ExaminedServer& examined) {
    Finding finding{Grade::ok, "locks", "acquired, refreshed and released, also with a fencing token"};
    bool plain_lock_works = false;
    try {
        RedisLock locks = examined.new_client();
        for (const bool fencing : {false, true}) {
            run_trial(locks, examined.lock_name(), fencing);
            plain_lock_works = true;
        }
    } catch (const Error& error) {
        const char* const without_fencing = "they work, but not with a fencing token: ";
        finding = {Grade::bad, "locks", text_of(error), remedy(error)};
        if (const auto refusal = refusal_behind(error, examined, commands_of_locks(examined.lock_key()))) {
            finding.found = (plain_lock_works ? without_fencing : "") + refusal->cause;
            finding.advice = (plain_lock_works ? "use kunci run --no-fencing, or " : "") + refusal->advice;
        }
        // Match `server_refused` exactly. The more specific codes in its group are transient states, which
        // say nothing about fencing.
        if (plain_lock_works && error.code() == make_error_code(Errc::server_refused)) {
            finding.found = without_fencing + finding.found;
            finding.advice =
                "use Redis 5 or later without lua-replicate-commands no, or kunci run --no-fencing";
        }
    }
    examined.ask({"DEL", examined.counter_key()});
    return finding;
}

/// Warns of missing rights and commands that locks work without.
[[nodiscard]] inline Findings check_optional_rights(ExaminedServer& examined) {
    Findings findings;
    const std::string user = examined.url().user;
    if (is_error(examined.ask({"GET", history_key(examined.lock_key())}), "NOPERM")) {
        findings.push_back({Grade::warn, "history",
                            "forbidden: kunci run cannot report a holder that takes too long",
                            grant(user, " ~" + std::string{detail::admin::history_prefix} + '*')});
    }
    const Reply scan = examined.ask({"SCAN", "0", "COUNT", "1"});
    if (is_error(scan, "NOPERM"))
        findings.push_back(
            {Grade::warn, "listing", "forbidden: kunci status needs a KEY", grant(user, " +scan")});
    if (is_error(scan, "ERR"))
        findings.push_back({Grade::warn, "listing", "no SCAN: kunci status needs a KEY"});
    return findings;
}

/// Detects servers that accept SELECT and ignore it, such as Redis Software and Redis Cloud. On those, a test
/// key is also visible in db 0. Returns no finding if the URL names db 0, or if the user may not read db 0.
[[nodiscard]] inline std::optional<Finding> check_database(ExaminedServer& examined) {
    const std::string database = std::to_string(examined.url().database);
    if (database == "0") return std::nullopt;
    if (examined.ask({"SET", examined.lock_key(), "probe", "PX", "10000"}).is(Reply::Kind::error))
        return std::nullopt;
    std::optional<Finding> finding;
    if (!examined.ask({"SELECT", "0"}).is(Reply::Kind::error)) {
        const Reply seen = examined.ask({"GET", examined.lock_key()});
        examined.require({"SELECT", database});
        if (seen.is(Reply::Kind::nil))
            finding = {Grade::ok, "database", "db " + database + " has keys of its own"};
        if (seen.is(Reply::Kind::string)) {
            finding = {
                Grade::warn, "database",
                "db " + database + " has the same keys as db 0: locks of one name meet, whatever the db",
                "give each application a --key-prefix (key_prefix) of its own"};
        }
    }
    examined.ask({"DEL", examined.lock_key()});
    return finding;
}

}  // namespace kunci::command
