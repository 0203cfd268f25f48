#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/detail/whole_number.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_functions.hpp>
#include <kunci/testing/command_table.hpp>
#include <kunci/testing/data_commands.hpp>
#include <kunci/testing/queue_commands.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <initializer_list>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

// The parts of Lua and of Redis's scripting API that the model server's C++ scripts need.

namespace kunci::testing::detail {

namespace scripts = kunci::detail::scripts;

/// Thrown when a script fails in a way that makes Redis abort it.
struct ScriptError {
    std::string text;
};

/// The environment of a running script. A missing key or argument is an empty optional, like Lua's nil.
/// Unlike a real server's, its errors do not name the script and its line.
class ScriptWorld {
  public:
    using Value = std::optional<std::string_view>;
    using Number = std::optional<double>;

    ScriptWorld(const Invocation& call, Arguments keys, Arguments arguments)
        : call_{call}, keys_{keys}, arguments_{arguments} {}

    /// KEYS[index] and ARGV[index].
    [[nodiscard]] Value key(std::size_t index) const { return at(keys_, index); }
    [[nodiscard]] Value argument(std::size_t index) const { return at(arguments_, index); }

    /// See `ServerState`.
    [[nodiscard]] bool has_rare_gaps() const { return call_.server.has_rare_gaps; }

    /// Returns `least`, raised to where a running clock would be by now. See `DrawnTokens`.
    [[nodiscard]] double as_if_time_passed(Value counter, double step, double least) const {
        std::optional<DrawnTokens>& drawn = call_.server.drawn;
        return drawn && counter ? drawn->draw(*counter, step, least) : least;
    }

    /// tonumber(value)
    [[nodiscard]] static Number to_number(Value value) {
        if (!value) return std::nullopt;
        constexpr std::size_t exact = 15;  // a double represents every integer of 15 digits exactly
        const auto whole = kunci::detail::whole_number<std::uint64_t>(*value);
        if (whole && value->size() <= exact) return static_cast<double>(*whole);
        const std::string text{*value};
        char* end = nullptr;
        const double number = std::strtod(text.c_str(), &end);
        if (end == text.c_str()) return std::nullopt;
        while (*end != '\0' && std::string_view{" \t\n\v\f\r"}.contains(*end)) ++end;
        return *end == '\0' ? Number{number} : std::nullopt;
    }

    /// Returns `value` as an operand. Throws if it is nil.
    [[nodiscard]] static double checked(Number value) {
        if (!value) throw ScriptError{"ERR user_script: number expected, got nil"};
        return *value;
    }

    /// ARGV[index] as an operand.
    [[nodiscard]] double number(std::size_t index) const { return checked(to_number(argument(index))); }

    /// redis.call(name, ...): throws on an error.
    Reply call(std::string_view name, std::initializer_list<Value> values) const {
        Reply reply = try_call(name, values);
        if (reply.is(Reply::Kind::error)) throw ScriptError{reply.text()};
        return reply;
    }

    /// redis.pcall(name, ...): returns an error as a reply.
    [[nodiscard]] Reply try_call(std::string_view name, std::initializer_list<Value> values) const {
        std::array<std::string_view, 8> arguments{name};  // more than any of kunci's scripts passes
        std::size_t count = 1;
        for (const Value& value : values) {
            if (!value)
                return Reply::error("ERR Lua redis lib command arguments must be strings or integers");
            arguments[count++] = *value;
        }
        const CommandRow* row = find_row(data_commands, name);
        if (row == nullptr) row = find_row(queue_commands, name);
        if (row == nullptr) return Reply::error("ERR Unknown Redis command called from script");
        return run(*row,
                   Invocation{call_.server, Arguments{arguments.data(), count}, call_.now, call_.audience});
    }

    /// redis.call(name, ...) for a command with an integer reply, which Lua stores as a double.
    [[nodiscard]] double call_number(std::string_view name, std::initializer_list<Value> values) const {
        return static_cast<double>(call(name, values).integer());
    }

  private:
    [[nodiscard]] static Value at(Arguments values, std::size_t index) {
        return index <= values.size() ? Value{values[index - 1]} : Value{};
    }

    const Invocation& call_;
    Arguments keys_;
    Arguments arguments_;
};

/// Converts a number that a script returns to a reply. A value out of range becomes INT64_MIN, as on x86.
[[nodiscard]] inline Reply lua_integer(double value) {
    constexpr double bound = 9223372036854775808.0;
    const bool fits = value >= -bound && value < bound;
    return Reply::integer(fits ? static_cast<std::int64_t>(value) : std::numeric_limits<std::int64_t>::min());
}

[[nodiscard]] inline Reply ttl_too_short() {
    return Reply::error("ERR kunci: the ttl must be at least 1 ms");
}

/// Returns true if `owner`, the reply to a GET, equals `token`. In Lua a missing key is `false`, which equals
/// no argument, not even nil.
[[nodiscard]] inline bool holds(const Reply& owner, ScriptWorld::Value token) {
    return owner.is(Reply::Kind::string) && token && owner.text() == *token;
}

/// Returns true if `value` has the form of a waiter's name.
[[nodiscard]] inline bool is_waiter(std::string_view value) {
    return value.size() > 32 && value.substr(32) == scripts::waiter_suffix;
}

/// Returns "*" and the digits behind it. Empty if `name` has no star behind its hexadecimal digits.
[[nodiscard]] inline std::string_view kind_in(std::string_view name) {
    const std::size_t star = name.find_first_not_of("0123456789abcdefABCDEF");
    if (star == 0 || star == std::string_view::npos || name[star] != '*') return {};
    return name.substr(star, name.find_first_not_of("0123456789", star + 1) - star);
}

inline constexpr std::string_view writer_intent = "!writer";

/// Returns the value of the lock key, or nil if the lock is reserved for the caller.
[[nodiscard]] inline Reply owner_for_claim(const ScriptWorld& lua) {
    const Reply last = lua.try_call("zrange", {lua.key(1), "-1", "-1"});
    constexpr std::int64_t score = scripts::constant(scripts::intent_constants, "INTENT_SCORE");
    if (!last.elements().empty() && !kind_in(last.elements()[0].text()).empty())
        lua.call("zadd", {lua.key(1), std::to_string(score), writer_intent});
    Reply owner = lua.call("get", {lua.key(1)});
    const std::string_view name = owner.text();
    if (!is_waiter(name)) return owner;
    const auto digest = scripts::sha1_hex(kunci::detail::without_label(*lua.argument(1)));
    return name.substr(16).starts_with({digest.data(), 16}) ? Reply::nil() : owner;
}

/// Returns a claim's reply when another client owns the key.
[[nodiscard]] inline Reply held_by(const ScriptWorld& lua, const Reply& owner) {
    return Reply::array({Reply::integer(0), lua_integer(lua.call_number("pttl", {lua.key(1)})),
                         Reply::integer(scripts::holder_digest(owner.text()))});
}

}  // namespace kunci::testing::detail
