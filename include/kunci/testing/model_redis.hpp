#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/testing/command_table.hpp>
#include <kunci/testing/data_commands.hpp>
#include <kunci/testing/keyspace.hpp>
#include <kunci/testing/script_commands.hpp>

#include <array>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::testing {

/// A model of a Redis 7.0 server as far as locks use one: what it answers to a command at a given time, error
/// texts included. It has no clock, no lock and no threads: `now` is handed in, and may even go backwards.
///
/// It knows GET, SET (NX, XX, EX, PX, KEEPTTL), DEL, EXISTS, TYPE, TTL, PTTL, EXPIRE, PEXPIRE, PERSIST, RPUSH,
/// HSET, PING, ECHO, TIME, INFO (run_id and uptime_in_seconds), DBSIZE, FLUSHALL, FLUSHDB, SCRIPT LOAD, EXISTS and
/// FLUSH, and EVAL and EVALSHA for kunci's own scripts; other commands are unknown to it. A value: copying it is taking
/// a snapshot. Not thread-safe.
class ModelRedis {
  public:
    /// A server whose `run_id` is 40 zeros. Not explicit, so that `= {}` makes one.
    ModelRedis() : ModelRedis{std::string(40, '0')} {}

    /// `run_id` and `started_at` are what INFO tells of this run of the server.
    explicit ModelRedis(std::string run_id, WallTime started_at = {})
        : state_{{}, {}, std::move(run_id), started_at} {}

    /// Executes `command` at `now`. As in Redis, the time stands still while it executes.
    Reply execute(const Command& command, WallTime now) {
        const std::array<std::string_view, Command::capacity> arguments = command.arguments();
        return execute(std::span<const std::string_view>{arguments.data(), command.size()}, now);
    }

    /// The same, for arguments in any other form. REQUIRES: at least one, the command's name.
    Reply execute(std::span<const std::string_view> arguments, WallTime now) {
        const detail::Invocation call{state_, arguments, now};
        for (const detail::CommandRow* row : {find_row(detail::data_commands, arguments[0]),
                                              find_row(detail::script_commands, arguments[0])}) {
            if (row != nullptr) return run(*row, call);
        }
        return detail::errors::unknown_command(arguments);
    }

    /// What stands at `key`, perhaps expired already; null if there is nothing. Valid until the next command.
    [[nodiscard]] const Keyspace::Entry* find(std::string_view key) const { return state_.keys.find(key); }

    /// All of them, by their names; the same.
    [[nodiscard]] const Keyspace::Entries& keys() const { return state_.keys.entries(); }

  private:
    detail::ServerState state_;
};

}  // namespace kunci::testing
