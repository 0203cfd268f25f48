#pragma once

#include <kunci/fencing_token.hpp>

#include "clock_record.hpp"
#include "lock_names.hpp"
#include "log.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// What happened, in values that can also be written by hand. Instants are in nanoseconds; 0: never.
namespace kunci::campaign {

/// A tenure as its holder saw it.
struct Tenure {
    int lock = 0;
    int process = 0;
    int thread = 0;
    bool guarded = true;
    bool fenced = false;
    std::string token = {};
    FencingToken fencing_token = {};
    std::int64_t called = 0;
    std::int64_t entered = 0;
    std::int64_t last_held = 0;
    std::int64_t valid_until = 0;
    std::int64_t lost_at = 0;
    std::int64_t valid_when_lost = 0;
    int losses = 0;
    std::int64_t release_begun = 0;
    ReleaseResult release_result = ReleaseResult::none;
    std::int64_t release_ended = 0;
    bool auto_refresh = false;
    std::int64_t limit = 1;
};

/// A command as the client that sent it saw it.
struct Sent {
    int lock = 0;
    int process = 0;
    std::string token = {};
    Asked asked = Asked::set;
    std::int64_t begun = 0;
    std::int64_t ended = 0;
    Result result = Result::none;
    std::string answer = {};
    bool by_text = false;
    bool recalled = false;
    int server = 0;

    /// Whether it can make a key.
    [[nodiscard]] bool is_acquire() const { return asked == Asked::set || asked == Asked::claim; }
    /// Whether the answer tells that it has made one.
    [[nodiscard]] bool has_made_key() const {
        return asked == Asked::set ? answer == "OK" : asked == Asked::claim && answer.starts_with("{1, -2");
    }
    /// Whether the answer to a claim tells that the token holds the lock now.
    [[nodiscard]] bool was_granted() const { return asked == Asked::claim && answer.starts_with("{1, "); }
    [[nodiscard]] bool is_release_in_vain() const {
        return asked == Asked::release && (result != Result::reply || (answer != "0" && !has_released()));
    }
    /// Whether the answer to a release tells that it has ended the tenure. 2 is a hand-over.
    [[nodiscard]] bool has_released() const {
        return asked == Asked::release && (answer == "1" || answer == "2");
    }
    /// Whether it may have been executed without the client's knowing.
    [[nodiscard]] bool is_in_doubt() const { return result == Result::unknown || result == Result::none; }
};

/// How a tenure ended on the server. `removed` is for a member of a group: it was deleted or had expired, and the
/// record does not show which.
enum class End { not_yet, deleted, expired, overwritten, removed };

/// A tenure as the server saw it.
struct ServerTenure {
    std::string key = {};
    std::string token = {};
    std::int64_t last_expiry = 0;  ///< Of the server's wall clock, in milliseconds.
    End end = End::not_yet;
    std::int64_t first_expiry = 0;
    int refreshes = 0;
    int server = 0;
};

/// The record of a server, or of several.
struct ServerRecord {
    std::vector<ServerTenure> tenures = {};
    std::vector<std::string> oddities = {};  ///< Writes that no lock does.
    std::size_t reservations = 0;            ///< How often a lock was reserved for a waiter.
    std::size_t arrivals = 0;                ///< How often a held lock came from another master of a cluster.

    /// Adds what another server has written, or the same one in another life.
    void add(ServerRecord record, int server) {
        reservations += record.reservations;
        arrivals += record.arrivals;
        for (ServerTenure& each : record.tenures) each.server = server;
        std::ranges::move(record.tenures, std::back_inserter(tenures));
        std::ranges::move(record.oddities, std::back_inserter(oddities));
    }
};

inline constexpr int every_process = -1;

/// A process stood still, or all of them did.
struct Pause {
    int process = 0;
    std::int64_t from = 0;
    std::int64_t to = 0;
};

/// More threads wanted to run than the machine has processors.
struct Overload {
    std::int64_t from = 0;
    std::int64_t to = 0;
    double slowdown = 1;  ///< The threads for each processor.
};

/// A fault that was injected.
struct Injected {
    std::string name = {};
    std::int64_t from = 0;
    std::int64_t to = 0;
    bool is_of_worker = false;  ///< It has left the servers and the links alone.
};

/// The sentinels have replaced the master, or a cluster has replaced one that was killed or hung.
struct Failover {
    int from = 0;               ///< The number of the old master.
    int to = 0;                 ///< That of the new one.
    std::int64_t begun = 0;     ///< Until then nothing was wrong with the old master.
    std::int64_t switched = 0;  ///< The first sentinel named the new one, or all nodes of the cluster did.
    std::int64_t usable = 0;    ///< The new one had the replicas that `acknowledged_by` asks for.
    /// The old master had stepped down. Only known in a cluster, as are the next two.
    std::int64_t ended = std::numeric_limits<std::int64_t>::max();
    std::set<int> homes = {};  ///< The old master had the slots of these locks.
    bool lagged = false;       ///< The new one was cut off from it before.

    [[nodiscard]] bool concerns(int lock) const { return homes.empty() || homes.contains(home_of(lock)); }
};

/// Slots of a cluster went to another master, in a way that must lose nothing.
struct Move {
    enum class Kind { failover, reshard, half_moved, atomic };
    static constexpr std::array kinds{Kind::failover, Kind::reshard, Kind::half_moved, Kind::atomic};

    Kind kind = Kind::reshard;
    std::set<int> homes = {};  ///< The slots are those of these locks.
    std::int64_t begun = 0;
    std::int64_t ended = 0;
};

[[nodiscard]] inline std::string_view name_of(Move::Kind kind) {
    constexpr std::array names{"CLUSTER FAILOVER", "a reshard", "a slow reshard", "an atomic migration"};
    return names.at(static_cast<std::size_t>(kind));
}

/// A member of a second installation answered on an address of the first.
struct Visit {
    std::int64_t from = 0;
    std::int64_t to = 0;
};

struct History {
    std::vector<Tenure> tenures = {};
    std::vector<Sent> commands = {};
    ServerRecord server = {};
    int servers = 1;
    std::vector<Pause> pauses = {};
    std::vector<Overload> overloads = {};
    std::vector<Injected> faults = {};
    std::vector<int> killed = {};  ///< Processes that were killed.
    ClockRecord server_clock = ClockRecord{};
    std::int64_t ttl = 0;
    std::int64_t operation_timeout = 0;
    /// When each process had destroyed its locks, or was killed.
    std::map<int, std::int64_t> clients_ended = {};
    std::int64_t longest_stall = 0;  ///< How much later than it was sent a command may have been executed.
    bool replies_lost = false;       ///< Whether the faults can make an outcome unknown.
    std::vector<std::string> without_turn = {};  ///< Threads that got no turn when the faults were over.
    std::vector<std::string> keys_left = {};     ///< One TTL after everything had ended.
    /// If there are any, `servers` is 1, and `server` has the records of the master and all replicas.
    std::vector<Failover> failovers = {};
    bool cluster = false;  ///< Then `servers` is 1, too, and `server` has the records of all nodes.
    std::vector<Move> moves = {};
    std::uint64_t needless_errors = 0;               ///< See `Log`.
    std::vector<Wait> waits = {};                    ///< Only of unequal clients, or with `mixes_kinds`.
    std::map<int, std::int64_t> clients_begun = {};  ///< When each process was started.
    std::vector<Visit> visits = {};
    /// The words of each write that the second installation has executed.
    std::vector<std::vector<std::string>> foreign_writes = {};
    bool mixes_kinds = false;  ///< The workers ask for all kinds of lock.
    std::map<std::string, std::int64_t, std::less<>> lock_delays =
        {};  ///< By token, for those that have one.

    [[nodiscard]] std::int64_t lock_delay(std::string_view token) const {
        const auto found = lock_delays.find(token);
        return found != lock_delays.end() ? found->second : 0;
    }
    /// For how long a server keeps that token after a claim or a refresh.
    [[nodiscard]] std::int64_t key_ttl(std::string_view token) const { return ttl + lock_delay(token); }

    [[nodiscard]] bool was_killed(int process) const {
        return std::ranges::find(killed, process) != killed.end();
    }

    /// Whether a key can go from one server to another.
    [[nodiscard]] bool has_replicas() const { return cluster || !failovers.empty() || !visits.empty(); }

    /// So many servers must have a lock's key.
    [[nodiscard]] int quorum() const { return servers / 2 + 1; }
};

[[nodiscard]] inline std::vector<Tenure> read_tenures(const Log& log) {
    std::vector<Tenure> all;
    for (std::size_t i = 0; i < log.size(); ++i) {
        const TenureLog& each = log.tenures[i];
        if (!each.complete) continue;  // its process was killed in between
        all.push_back({each.lock, each.process, each.thread, each.guarded, each.fenced,
                       std::string{each.token_view()}, FencingToken{each.fencing_token}, each.called,
                       each.entered, each.last_held, each.valid_until, each.lost_at, each.valid_when_lost,
                       each.losses, each.release_begun, each.release_result, each.release_ended,
                       each.auto_refresh, each.limit});
    }
    return all;
}

[[nodiscard]] inline std::vector<Sent> read_commands(const Log& log) {
    std::vector<Sent> all;
    for (std::size_t i = 0; i < log.command_count(); ++i) {
        const CommandLog& each = log.commands[i];
        if (!each.complete) continue;
        std::string answer{each.answer.data(), each.answer.size()};
        answer.resize(std::min(answer.find('\0'), answer.size()));
        all.push_back({each.lock, each.process, std::string{each.token_view()}, each.asked, each.begun,
                       each.ended, each.result, std::move(answer), each.by_text, each.recalled, each.server});
    }
    return all;
}

/// An acquire that has certainly got nothing does not count. Its line may lend the token to another call.
inline void read_lock_delays(const Log& log, History& history) {
    for (std::size_t i = 0; i < log.command_count(); ++i) {
        const CommandLog& each = log.commands[i];
        const std::string_view answer{each.answer.data(), each.answer.size()};
        const bool is_grant = answer.starts_with("OK") || answer.starts_with("{1, ");
        const bool got_nothing =
            each.result == Result::not_sent || (each.result == Result::reply && !is_grant);
        if (each.complete && each.lock_delay != 0 && !got_nothing)
            history.lock_delays.emplace(each.token_view(), each.lock_delay);
    }
}

}  // namespace kunci::campaign
