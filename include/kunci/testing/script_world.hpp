#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/detail/whole_number.hpp>
#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/scripts/queue_scripts.hpp>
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

/// Thrown when a script fails in a way that makes Redis abort it.
struct ScriptError {
    std::string text;
};

/// The environment of a running script. A missing key or argument is an empty optional, like Lua's nil.
/// A `line` parameter is the line of the Lua script that an error message names.
class ScriptWorld {
  public:
    using Value = std::optional<std::string_view>;
    using Number = std::optional<double>;

    ScriptWorld(const Invocation& call, std::string_view sha1, Arguments keys, Arguments arguments)
        : call_{call}, sha1_{sha1}, keys_{keys}, arguments_{arguments} {}

    /// KEYS[index] and ARGV[index].
    [[nodiscard]] Value key(std::size_t index) const { return at(keys_, index); }
    [[nodiscard]] Value argument(std::size_t index) const { return at(arguments_, index); }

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
        while (*end != '\0' && std::string_view{" \t\n\v\f\r"}.find(*end) != std::string_view::npos) ++end;
        return *end == '\0' ? Number{number} : std::nullopt;
    }

    /// a < b
    [[nodiscard]] bool less(int line, Number a, Number b) const {
        if (a && b) return *a < *b;
        raise_lua_error(line, !a && !b ? "attempt to compare two nil values"
                              : a      ? "attempt to compare number with nil"
                                       : "attempt to compare nil with number");
    }

    /// tonumber(ARGV[index]), as an operand of a comparison.
    [[nodiscard]] double number(int line, std::size_t index) const {
        const Number value = to_number(argument(index));
        if (!value) raise_lua_error(line, "attempt to compare nil with number");
        return *value;
    }

    /// ARGV[index], which the script calls `name`, as an operand of a sum.
    [[nodiscard]] double summand(int line, std::size_t index, const std::string& name) const {
        const Number value = to_number(argument(index));
        const std::string type = argument(index) ? "string" : "nil";
        if (!value)
            raise_lua_error(line,
                            "attempt to perform arithmetic on local '" + name + "' (a " + type + " value)");
        return *value;
    }

    /// Returns `value`, which is argument number `position` of math.`function`. Throws if it is nil.
    [[nodiscard]] double checked(int line, Number value, int position, const std::string& function) const {
        if (!value) {
            raise_lua_error(line, "bad argument #" + std::to_string(position) + " to '" + function +
                                      "' (number expected, got nil)");
        }
        return *value;
    }

    /// redis.call(name, ...): throws on an error.
    Reply call(int line, std::string_view name, std::initializer_list<Value> values) const {
        Reply reply = try_call(name, values);
        if (reply.is(Reply::Kind::error)) fail(line, reply.text());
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
    [[nodiscard]] double call_number(int line, std::string_view name,
                                     std::initializer_list<Value> values) const {
        return static_cast<double>(call(line, name, values).integer());
    }

  private:
    [[nodiscard]] static Value at(Arguments values, std::size_t index) {
        return index <= values.size() ? Value{values[index - 1]} : Value{};
    }

    /// Throws an error that comes from Lua itself, not from a Redis command.
    [[noreturn]] void raise_lua_error(int line, const std::string& text) const {
        fail(line, "ERR user_script:" + std::to_string(line) + ": " + text);
    }

    [[noreturn]] void fail(int line, const std::string& text) const {
        throw ScriptError{text + " script: " + std::string{sha1_} +
                          ", on @user_script:" + std::to_string(line) + "."};
    }

    const Invocation& call_;
    std::string_view sha1_;
    Arguments keys_;
    Arguments arguments_;
};

/// Converts a number that a script returns to a reply. A value out of range becomes INT64_MIN, as on x86.
[[nodiscard]] inline Reply lua_integer(double value) {
    constexpr double bound = 9223372036854775808.0;
    const bool fits = value >= -bound && value < bound;
    return Reply::integer(fits ? static_cast<std::int64_t>(value)
                               : (std::numeric_limits<std::int64_t>::min)());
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

/// Returns the value of the lock key, or nil if the lock is reserved for the caller.
[[nodiscard]] inline Reply owner_for_claim(const ScriptWorld& lua, int line) {
    Reply owner = lua.call(line, "get", {lua.key(1)});
    const std::string_view name = owner.text();
    if (!is_waiter(name)) return owner;
    const auto digest = scripts::sha1_hex(*lua.argument(1));
    return name.substr(16).starts_with({digest.data(), 16}) ? Reply::nil() : owner;
}

/// Returns a claim's reply when another client owns the key.
[[nodiscard]] inline Reply held_by(const ScriptWorld& lua, int line, const Reply& owner) {
    return Reply::array({Reply::integer(0), lua_integer(lua.call_number(line, "pttl", {lua.key(1)})),
                         Reply::integer(scripts::holder_digest(owner.text()))});
}

}  // namespace kunci::testing::detail
