#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/holders_script.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/settings_script.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>
#include <kunci/testing/fencing_script_twins.hpp>
#include <kunci/testing/holders_twin.hpp>
#include <kunci/testing/queue_script_twins.hpp>
#include <kunci/testing/script_world.hpp>
#include <kunci/testing/shared_script_twins.hpp>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <string>
#include <string_view>

// kunci's Lua scripts, translated line by line into C++ ("twins"), so that the model server needs no Lua.
// A test compares their replies with a real server's. The model runs a script atomically, so the twins leave out the
// NX and XX that guard against other servers.

namespace kunci::testing::detail {

/// Sets the TTL to the script's `ttl` if `renews`, and otherwise to what is `left` of it.
inline void write_ttl(const ScriptWorld& lua, bool renews, double left) {
    const std::string same = std::to_string(static_cast<std::int64_t>(left));
    lua.call("pexpire", {lua.key(1), renews ? lua.argument(2) : ScriptWorld::Value{same}});
}

inline Reply claim_twin(const ScriptWorld& lua) {
    if (lua.number(2) < 1) return ttl_too_short();
    const Reply owner = owner_for_claim(lua);
    if (!owner.is(Reply::Kind::nil) && !holds(owner, lua.argument(1))) {
        return held_by(lua, owner);
    }
    if (owner.is(Reply::Kind::nil)) {
        lua.call("set", {lua.key(1), lua.argument(1), "px", lua.argument(2)});
        return Reply::array({Reply::integer(1), Reply::integer(-2)});
    }
    const double left = lua.call_number("pttl", {lua.key(1)});
    write_ttl(lua, left < lua.number(2), left);
    return Reply::array({Reply::integer(1), lua_integer(left)});
}

inline Reply refresh_twin(const ScriptWorld& lua) {
    if (lua.number(2) < 1) return ttl_too_short();
    if (!holds(lua.call("get", {lua.key(1)}), lua.argument(1))) return Reply::integer(-2);
    const double left = lua.call_number("pttl", {lua.key(1)});
    const double ttl = lua.number(2);
    const ScriptWorld::Number expected = ScriptWorld::to_number(lua.argument(3));
    const bool set_back =
        expected && left > 2 * ttl && std::abs(time_of_server(lua) / 1000 + left - *expected) <= ttl;
    write_ttl(lua, left < ttl || set_back, left);
    return lua_integer(left);
}

inline Reply release_twin(const ScriptWorld& lua) {
    if (!holds(lua.call("get", {lua.key(1)}), lua.argument(1))) return Reply::integer(0);
    if (!lua.argument(2)) return lua.call("del", {lua.key(1)});
    const Reply set = lua.try_call("set", {lua.key(1), "released", "px", lua.argument(2)});
    if (!set.is(Reply::Kind::error)) return Reply::integer(1);
    return lua.call("pexpire", {lua.key(1), lua.argument(2)});
}

/// The model has no memory limit.
inline Reply eviction_policy_twin(const ScriptWorld& /*lua*/) {
    return Reply::string("");
}

struct ScriptTwin {
    scripts::Script script;
    Reply (*run)(const ScriptWorld&);
};

inline constexpr std::array<ScriptTwin, 15> script_twins{{
    {scripts::claim, claim_twin},
    {scripts::refresh, refresh_twin},
    {scripts::release, release_twin},
    {scripts::fenced_claim, fenced_claim_twin},
    {scripts::next_number, next_number_twin},
    {scripts::fenced_get, fenced_get_twin},
    {scripts::fenced_set, fenced_set_twin},
    {scripts::queue_up, queue_up_twin},
    {scripts::hand_over, hand_over_twin},
    {scripts::shared_claim, shared_claim_twin},
    {scripts::shared_refresh, shared_refresh_twin},
    {scripts::shared_release, shared_release_twin},
    {scripts::shared_queue_up, shared_queue_up_twin},
    {scripts::holders, holders_twin},
    {scripts::eviction_policy, eviction_policy_twin},
}};

[[nodiscard]] inline const ScriptTwin* find_twin_by_text(std::string_view text) {
    const auto found = std::ranges::find(script_twins, text, [](const auto& t) { return t.script.text; });
    return found == script_twins.end() ? nullptr : &*found;
}

/// Finds a digest only if it is in lower case.
[[nodiscard]] inline const ScriptTwin* find_twin_by_digest(std::string_view sha1) {
    const auto found = std::ranges::find(script_twins, sha1, [](const auto& t) { return t.script.sha1; });
    return found == script_twins.end() ? nullptr : &*found;
}

}  // namespace kunci::testing::detail
