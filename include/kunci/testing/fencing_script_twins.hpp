#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/testing/script_world.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

// The Lua scripts for fencing tokens, translated line by line into C++.

namespace kunci::testing::detail {

[[nodiscard]] inline std::string formatted(double value, std::chars_format format, int precision) {
    std::array<char, 320> digits{};
    return {digits.data(),
            std::to_chars(digits.data(), digits.data() + digits.size(), value, format, precision).ptr};
}
/// Formats a number as Lua's `string.format('%.0f')` does.
[[nodiscard]] inline std::string lua_whole(double value) {
    return formatted(value, std::chars_format::fixed, 0);
}
/// Formats a number as Redis does when a script passes it to a command: "%.17g".
[[nodiscard]] inline std::string lua_argument(double value) {
    return formatted(value, std::chars_format::general, 17);
}

/// Returns a constant of the Lua, as Lua has it.
[[nodiscard]] consteval double constant(std::string_view lua, std::string_view name) {
    return static_cast<double>(scripts::constant(lua, name));
}

/// Returns the server's time in microseconds.
[[nodiscard]] inline double time_of_server(const ScriptWorld& lua) {
    const Reply time = lua.call("time", {});
    return *ScriptWorld::to_number(time.elements()[0].text()) * 1000000 +
           *ScriptWorld::to_number(time.elements()[1].text());
}

/// Returns the number that the caller proposes, clamped to within `reach` of `now` if given.
[[nodiscard]] inline std::optional<double> proposed_number(const ScriptWorld& lua, double now) {
    const std::optional<double> number = ScriptWorld::to_number(lua.argument(3));
    if (lua.argument(4).value_or("").empty()) return number;
    const double reach = lua.number(4);
    return std::max(now - reach, std::min(now + reach, ScriptWorld::checked(number)));
}

/// `draw_number` for the counter at KEYS[`key`]. Throws its errors. `is_chosen`: `least` is the token that the tenure
/// has already, and not a time.
[[nodiscard]] inline double draw_number(const ScriptWorld& lua, std::size_t key, double step,
                                        ScriptWorld::Number least, bool is_chosen = false) {
    const Reply value = lua.try_call("get", {lua.key(key)});
    const std::string last = value.is(Reply::Kind::nil) ? "0" : value.text();
    if (last.empty() || last.find_first_not_of("0123456789") != std::string::npos)
        throw ScriptError{"ERR kunci: the fencing counter of this lock is no number"};
    const double given = ScriptWorld::checked(least);
    constexpr double largest = constant(scripts::counter_functions, "LARGEST_NUMBER");
    const double later = given <= largest ? lua.as_if_time_passed(lua.key(key), step, given) : given;
    const double number = std::max(is_chosen ? given : later, *ScriptWorld::to_number(last) + step);
    if (number <= largest) return std::floor(number);
    throw ScriptError{"ERR kunci: the next fencing token of this lock would be beyond 2^53 - 1"};
}

/// The counter's retention: ARGV[`index`], or the default.
[[nodiscard]] inline double retention_in(const ScriptWorld& lua, std::size_t index) {
    return lua.argument(index) ? lua.number(index) : constant(scripts::counter_functions, "RETENTION_MS");
}

/// `least_life`: the lock's ttl plus the retention.
inline void set_counter(const ScriptWorld& lua, std::size_t key, double least_life, double number,
                        double now) {
    const double ahead = std::floor(std::max(0.0, number - now) / 1000);
    const std::string life = lua_whole(least_life + ahead);
    lua.call("set", {lua.key(key), lua_whole(number), "px", life});
}

inline Reply fenced_claim_twin(const ScriptWorld& lua) {
    if (lua.number(2) < 1) return ttl_too_short();
    const Reply owner = owner_for_claim(lua);
    const bool owned = !owner.is(Reply::Kind::nil);
    if (owned && !holds(owner, lua.argument(1))) return held_by(lua, owner);
    const double now = time_of_server(lua);
    const bool is_chosen = lua.argument(4).value_or("").empty();
    const double number = draw_number(lua, 2, owned ? 0 : 1, proposed_number(lua, now), is_chosen);
    set_counter(lua, 2, lua.number(2) + retention_in(lua, 5), number, now);
    double left = -2;
    if (!owned) {
        lua.call("set", {lua.key(1), lua.argument(1), "px", lua.argument(2)});
    } else {
        left = lua.call_number("pttl", {lua.key(1)});
        if (left < lua.number(2)) lua.call("pexpire", {lua.key(1), lua.argument(2)});
    }
    return Reply::array({Reply::integer(1), lua_integer(left), lua_integer(number), lua_integer(now)});
}

inline Reply next_number_twin(const ScriptWorld& lua) {
    const double now = time_of_server(lua);
    const double number = draw_number(lua, 1, 1, now);
    set_counter(lua, 1, lua.number(1) + retention_in(lua, 2), number, now);
    return lua_integer(number);
}

/// Returns the newest fencing token seen so far.
[[nodiscard]] inline std::string newest_token(const ScriptWorld& lua) {
    const Reply mark = lua.call("get", {lua.key(2)});
    return mark.is(Reply::Kind::nil) ? "0" : mark.text();
}
/// Returns true if the caller's token is older than `newest`.
[[nodiscard]] inline bool is_too_old(const ScriptWorld& lua, const std::string& newest) {
    return lua.number(1) < ScriptWorld::checked(ScriptWorld::to_number(newest));
}
[[nodiscard]] inline Reply turned_away(const std::string& newest) {
    return Reply::array({Reply::integer(0), Reply::string(newest)});
}
/// Returns the key that stores the value.
[[nodiscard]] inline ScriptWorld::Value key_of_value(const ScriptWorld& lua) {
    const auto exists = [&](std::size_t key) {
        return !lua.call("get", {lua.key(key)}).is(Reply::Kind::nil);
    };
    const bool apart =
        lua.key(4) && (exists(4) || (exists(3) && lua.call("pttl", {lua.key(1)}).integer() != -1));
    return lua.key(apart ? 4 : 1);
}

inline Reply fenced_get_twin(const ScriptWorld& lua) {
    const std::string newest = newest_token(lua);
    if (is_too_old(lua, newest)) return turned_away(newest);
    const Reply value = lua.call("get", {key_of_value(lua)});
    if (newest != lua.argument(1)) lua.call("set", {lua.key(2), lua.argument(1)});
    return Reply::array({Reply::integer(1), value});
}

inline Reply fenced_set_twin(const ScriptWorld& lua) {
    const std::string newest = newest_token(lua);
    if (is_too_old(lua, newest)) return turned_away(newest);
    const ScriptWorld::Value key = key_of_value(lua);
    if (newest != lua.argument(1)) lua.call("set", {lua.key(2), lua.argument(1)});
    lua.call("set", {key, lua.argument(2)});
    return Reply::array({Reply::integer(1)});
}

}  // namespace kunci::testing::detail
