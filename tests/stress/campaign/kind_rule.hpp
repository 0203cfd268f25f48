#pragma once

#include "history.hpp"
#include "holders.hpp"
#include "service.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {

[[nodiscard]] inline std::string name_of(Kind kind) {
    constexpr std::array names{"a writer", "a reader", "a semaphore", "lock_all"};
    return names.at(static_cast<std::size_t>(kind));
}

[[nodiscard]] inline std::vector<Kind> kinds_on(int servers) {
    if (servers > 1) return {Kind::writer, Kind::reader, Kind::several};
    return {Kind::writer, Kind::reader, Kind::semaphore, Kind::several};
}

/// The rules for a run with all kinds of lock, beyond those of each run.
///
/// - A server keeps a token for its own `ttl` and `lock_delay` after its client last asked for that. So a dead holder
///   blocks for no longer, whatever the other members of its group do.
/// - A token ends early only by a release of its own client.
/// - A lock with a `lock_delay` outlives its lease by that much, unless its holder releases it.
/// - A client that waits is served within 10 s for each key. Faults of servers and links do not count as waiting.
class KindRule {
  public:
    KindRule(const History& history, const Tokens& tokens, std::vector<Violation>& violations)
        : history_{history}, tokens_{tokens}, violations_{violations} {}

    void check() {
        for (const ServerTenure& each : history_.server.tenures) {
            check_own_ttl(each);
            check_own_release(each);
        }
        for (const Tenure& each : history_.tenures) check_lock_delay(each);
        for (const Wait& each : history_.waits) check_served(each);
    }

  private:
    static constexpr std::int64_t ms = 1'000'000;

    /// The last instant at which its server can have executed a command. A paused process sends it late, and a
    /// slow machine delivers it late.
    [[nodiscard]] std::int64_t executed_by(const Sent& command) const {
        if (!command.is_in_doubt()) return command.ended;
        std::int64_t sent = std::max(command.begun, command.ended);
        const auto ended = history_.clients_ended.find(command.process);
        if (command.ended == 0 && ended != history_.clients_ended.end()) sent = ended->second;
        const std::int64_t due = sent + history_.longest_stall;
        return due + held_up(history_, every_process, sent, due + history_.longest_stall);
    }

    void check_own_ttl(const ServerTenure& key) {
        std::int64_t asked = 0;
        for (const Sent* each : tokens_.at(key.token).commands) {
            if (each->server == key.server && each->asked != Asked::release)
                asked = std::max(asked, executed_by(*each));
        }
        // The wall clock may have been set in between.
        const std::int64_t ttl = history_.key_ttl(key.token);
        const ClockRecord& clock = history_.server_clock;
        const std::int64_t late =
            key.last_expiry * ms - std::max(clock.to_wall(asked) + ttl, clock.to_wall(asked + ttl));
        if (late > 2 * ms)
            violate("own ttl", key, "was kept for " + in_ms(late) + " longer than its client had asked");
    }

    void check_own_release(const ServerTenure& key) {
        const auto may_have_released = [&](const Sent* each) {
            const bool was_recalled = each->recalled && each->is_in_doubt();
            return each->server == key.server &&
                   (was_recalled || (each->asked == Asked::release && each->answer != "0"));
        };
        if (key.end != End::deleted || std::ranges::any_of(tokens_.at(key.token).commands, may_have_released))
            return;
        violate("own token", key, "was deleted, but not by its client");
    }

    void check_lock_delay(const Tenure& tenure) {
        const std::int64_t delay = history_.lock_delay(tenure.token);
        if (delay == 0 || tenure.last_held == 0) return;
        const TokenHistory& of_token = tokens_.at(tenure.token);
        std::set<int> servers;
        for (const ServerTenure* key : of_token.on_server) {
            if (by_holders_clock(history_, key->last_expiry + 1) >= tenure.valid_until + delay)
                servers.insert(key->server);
        }
        const auto is_early_release = [&](const Sent* each) {
            const bool is_early = tenure.release_begun == 0 || each->begun < tenure.release_begun;
            return each->asked == Asked::release && each->begun > tenure.entered && is_early;
        };
        if (std::ssize(servers) < history_.quorum()) {
            violations_.push_back({"lock delay",
                                   name_of(tenure) + " did not outlive its lease by " + in_ms(delay),
                                   tenure.token});
        } else if (tenure.guarded && std::ranges::any_of(of_token.commands, is_early_release)) {
            violations_.push_back({"lock delay",
                                   name_of(tenure) + " was released before its holder had stopped",
                                   tenure.token});
        }
    }

    void check_served(const Wait& wait) {
        const std::int64_t keys = wait.kind == Kind::several ? 2 : 1;
        std::int64_t limit = keys * longest_wait_of(ClientKind::regular).count();
        for (const Injected& each : history_.faults) {
            if (!each.is_of_worker)
                limit +=
                    std::max<std::int64_t>(0, std::min(wait.to, each.to) - std::max(wait.from, each.from));
        }
        const std::int64_t waited = wait.to - wait.from;
        if (waited <= limit || waited - held_up(history_, wait.process, wait.from, wait.to) <= limit) return;
        violations_.push_back({"each is served", "process " + std::to_string(wait.process) + " (" +
                                                     name_of(wait.kind) + ") did not get lock " +
                                                     std::to_string(wait.lock) + " for " + in_ms(waited)});
    }

    void violate(std::string rule, const ServerTenure& key, const std::string& what) {
        violations_.push_back(
            {std::move(rule), key.key + ", token " + short_form(key.token) + ' ' + what, key.token});
    }

    const History& history_;
    const Tokens& tokens_;
    std::vector<Violation>& violations_;
};

/// How many tenures have entered a lock that others held.
struct Company {
    std::size_t joined = 0;             ///< One of those was of another process.
    std::size_t filled = 0;             ///< It took the last place.
    std::size_t under_other_limit = 0;  ///< It has a limit, and one of those had a lower one.
};

[[nodiscard]] inline Company company_in(const History& history) {
    Company company;
    for_each_entry(history, [&](const Tenure& tenure, const Holders& holders) {
        if (holders.empty()) return;
        const auto is_stranger = [&](const Tenure* each) { return each->process != tenure.process; };
        const std::int64_t lowest = lowest_limit(tenure, holders);
        if (std::ranges::any_of(holders, is_stranger)) ++company.joined;
        if (std::ssize(holders) + 1 == lowest) ++company.filled;
        if (lowest < tenure.limit && tenure.limit != unlimited) ++company.under_other_limit;
    });
    return company;
}

/// What a run with all kinds of lock has not put to the test.
[[nodiscard]] inline std::vector<std::string> untested_kinds(const History& history) {
    std::vector<std::string> untested;
    const Company company = company_in(history);
    if (company.joined == 0) untested.emplace_back("no two processes held a lock together");
    if (history.servers == 1 && company.filled == 0) untested.emplace_back("no semaphore was full");
    if (history.servers == 1 && company.under_other_limit == 0) untested.emplace_back("no two limits met");
    const auto has_delay = [&](const Tenure& each) { return history.lock_delay(each.token) != 0; };
    if (std::ranges::none_of(history.tenures, has_delay)) untested.emplace_back("no holder had a lock_delay");
    for (const Kind kind : kinds_on(history.servers)) {
        if (service_of(history, kind).turns == 0) untested.push_back(name_of(kind) + " had no turn");
    }
    return untested;
}

}  // namespace kunci::campaign
