#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/testing/command_table.hpp>
#include <kunci/testing/data_commands.hpp>
#include <kunci/testing/keyspace.hpp>
#include <kunci/testing/queue_commands.hpp>
#include <kunci/testing/script_commands.hpp>

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::testing {

/// A model of the part of Redis 7.0 that locks use. It computes the reply to a command at a given time,
/// including error texts. It has no clock, mutex or thread: the caller passes `now`, which may go backwards.
///
/// It supports only these commands: GET, SET (NX, XX, EX, PX, KEEPTTL), DEL, EXISTS, TYPE, TTL, PTTL, EXPIRE,
/// PEXPIRE, PERSIST, RPUSH, HSET, PING, ECHO, TIME, INFO (run_id and uptime_in_seconds), DBSIZE, FLUSHALL,
/// FLUSHDB, SCRIPT LOAD, SCRIPT EXISTS, SCRIPT FLUSH, and EVAL and EVALSHA for kunci's own scripts. For
/// the queue of waiters and for shared locks it has PUBLISH, HGET, HDEL, ZREM, ZSCORE and ZRANK, and the simplest
/// forms of ZADD, ZRANGE, ZRANGEBYSCORE and ZCOUNT.
///
/// Value type: a copy is a snapshot. Not thread-safe.
class ModelRedis {
  public:
    /// Creates an empty server whose `run_id` is 40 zeros. Not explicit, so that `= {}` works.
    ModelRedis() : ModelRedis{std::string(40, '0')} {}

    /// Creates an empty server. INFO reports `run_id`, and the uptime since `started_at`.
    explicit ModelRedis(std::string run_id, WallTime started_at = {})
        : state_{{}, {}, std::move(run_id), started_at} {}

    /// Executes `command` at time `now`. As in Redis, time stands still during a command.
    Reply execute(const Command& command, WallTime now) { return execute(command, now, nullptr); }

    /// \private
    /// As above. `audience` gets what the command publishes.
    Reply execute(const Command& command, WallTime now, detail::Audience* audience) {
        const std::array<std::string_view, Command::capacity> arguments = command.arguments();
        return invoke({state_, {arguments.data(), command.size()}, now, audience});
    }

    /// Executes a command that is given as a list of arguments. REQUIRES: `arguments` is not empty. Its first
    /// element is the command's name.
    Reply execute(std::span<const std::string_view> arguments, WallTime now) {
        KUNCI_ASSERT(!arguments.empty());
        return invoke({state_, arguments, now});
    }

    /// Returns the entry of `key`, or null. The entry may have expired. Valid until the next command.
    [[nodiscard]] const Keyspace::Entry* find(std::string_view key) const { return state_.keys.find(key); }

    /// Returns all entries by key. Some may have expired. Valid until the next command.
    [[nodiscard]] const Keyspace::Entries& keys() const { return state_.keys.entries(); }

    /// \private
    /// Returns another server with the same keys and no cached scripts, as a promoted replica is.
    [[nodiscard]] ModelRedis as_replica(std::string run_id) const {
        ModelRedis replica{std::move(run_id), state_.started_at};
        replica.state_.keys = state_.keys;
        return replica;
    }

    /// \private
    /// Makes readers wait only for a writer that has shown itself. On a manual clock, they would wait for ever.
    void leave_no_rare_gaps() { state_.has_rare_gaps = false; }

    /// \private
    /// Makes fencing tokens rise from above `before`, even if a counter is lost while the time stands still.
    void keep_tokens_rising(std::int64_t before) { state_.drawn.emplace(before); }
    /// \private
    /// Returns the `before` for a server that takes the place of this one.
    [[nodiscard]] std::int64_t newest_token() const { return state_.drawn ? state_.drawn->newest() : 0; }

  private:
    static Reply invoke(const detail::Invocation& call) {
        const detail::CommandRow* row = find_row(detail::data_commands, call[0]);
        if (row == nullptr) row = find_row(detail::script_commands, call[0]);
        if (row == nullptr) row = find_row(detail::queue_commands, call[0]);
        return row != nullptr ? run(*row, call) : detail::errors::unknown_command(call.arguments);
    }

    detail::ServerState state_;
};

}  // namespace kunci::testing
