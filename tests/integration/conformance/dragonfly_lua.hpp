#pragma once

// Runs a script on a real Lua 5.4, by the rules of Dragonfly. Redis has Lua 5.1, where all numbers are alike.
//
// - `/` and `^` always give a float, and so does a sum with one.
// - A float in a script's result becomes a string, even if it is whole.
// - A float that is an argument of a command is formatted with 17 digits.
// - `math.min` and `math.max` convert no string.

#include <kunci/connection/reply.hpp>
#include <kunci/engine/scripts/sha1.hpp>

#include <lua.hpp>

#include <array>
#include <cstddef>
#include <cstdio>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

static_assert(LUA_VERSION_NUM == 504);

namespace kunci::test {

class DragonflyLua {
  public:
    using Words = std::vector<std::string>;
    /// Executes a command of the script. Must not throw, because Lua is C.
    using Server = std::function<Reply(const Words&)>;

    [[nodiscard]] static Reply run(std::string_view script, const Words& keys, const Words& arguments,
                                   Server server) {
        const std::unique_ptr<lua_State, void (*)(lua_State*)> state{luaL_newstate(), lua_close};
        lua_State* lua = state.get();
        luaL_openlibs(lua);
        set_list(lua, "KEYS", keys);
        set_list(lua, "ARGV", arguments);
        luaL_loadstring(lua, environment);
        lua_pushlightuserdata(lua, &server);
        lua_pushcclosure(lua, execute, 1);
        lua_pushcfunction(lua, sha1hex);
        if (lua_pcall(lua, 2, 0, 0) != LUA_OK) throw std::logic_error{text_at(lua, -1)};
        if (luaL_loadbuffer(lua, script.data(), script.size(), "@user_script") == LUA_OK &&
            lua_pcall(lua, 0, 1, 0) == LUA_OK)
            return pop_reply(lua);
        const Reply thrown = pop_reply(lua);
        return Reply::error(thrown.text());
    }

  private:
    // Errors are raised only here. From C++, Lua's longjmp would skip destructors.
    static constexpr const char* environment = R"lua(
local execute, sha1hex = ...
redis = {pcall = execute}
function redis.call(...)
  local reply = execute(...)
  if type(reply) == 'table' and reply.err then error(reply.err, 2) end
  return reply
end
function redis.sha1hex(text) return sha1hex(text .. '') end
function redis.error_reply(text) return {err = text} end
function redis.status_reply(text) return {ok = text} end
local function refuse(_, name) error('no such global: ' .. name, 2) end
setmetatable(_G, {__index = refuse, __newindex = refuse})
)lua";

    static int execute(lua_State* lua) {
        Words words;
        for (int i = 1; lua_isstring(lua, i) != 0; ++i) words.push_back(text_at(lua, i));  // or a number
        const Server& server = *static_cast<Server*>(lua_touserdata(lua, lua_upvalueindex(1)));
        const bool is_valid = !words.empty() && std::ssize(words) == lua_gettop(lua);
        push(lua, is_valid ? server(words) : Reply::error("ERR arguments must be strings or integers"));
        return 1;
    }

    static int sha1hex(lua_State* lua) {
        lua_pushlstring(lua, kunci::detail::scripts::sha1_hex(text_at(lua, 1)).data(), 40);
        return 1;
    }

    static void set_list(lua_State* lua, const char* name, const Words& words) {
        std::vector<Reply> strings;
        for (const std::string& word : words) strings.push_back(Reply::string(word));
        push(lua, Reply::array(std::move(strings)));
        lua_setglobal(lua, name);
    }

    static void push(lua_State* lua, const Reply& reply) {
        switch (reply.kind()) {
            case Reply::Kind::nil:
                lua_pushboolean(lua, 0);
                break;
            case Reply::Kind::integer:
                lua_pushinteger(lua, reply.integer());
                break;
            case Reply::Kind::string:
                lua_pushlstring(lua, reply.text().data(), reply.text().size());
                break;
            case Reply::Kind::status:
            case Reply::Kind::error:
                lua_newtable(lua);
                push(lua, Reply::string(reply.text()));
                lua_setfield(lua, -2, reply.is(Reply::Kind::error) ? "err" : "ok");
                break;
            case Reply::Kind::array:
                lua_newtable(lua);
                for (lua_Integer index = 0; const Reply& each : reply.elements()) {
                    push(lua, each);
                    lua_rawseti(lua, -2, ++index);
                }
        }
    }

    /// REQUIRES: the value is a string or a number.
    [[nodiscard]] static std::string text_at(lua_State* lua, int index) {
        if (lua_type(lua, index) == LUA_TNUMBER && lua_isinteger(lua, index) == 0) {
            std::array<char, 32> digits{};
            std::snprintf(digits.data(), digits.size(), "%.17g", lua_tonumber(lua, index));
            return digits.data();
        }
        std::size_t size = 0;
        const char* text = lua_tolstring(lua, index, &size);
        return {text, size};
    }

    [[nodiscard]] static Reply pop_reply(lua_State* lua) {
        Reply reply = reply_on_top(lua);
        lua_pop(lua, 1);
        return reply;
    }

    [[nodiscard]] static Reply reply_on_top(lua_State* lua) {
        if (lua_isinteger(lua, -1) != 0) return Reply::integer(lua_tointeger(lua, -1));
        if (lua_isstring(lua, -1) != 0) return Reply::string(text_at(lua, -1));  // or a float
        if (!lua_istable(lua, -1)) return lua_toboolean(lua, -1) != 0 ? Reply::integer(1) : Reply::nil();
        const auto field = [lua](const char* name) {
            lua_getfield(lua, -1, name);
            return pop_reply(lua);
        };
        if (const Reply text = field("err"); text.is(Reply::Kind::string)) return Reply::error(text.text());
        if (const Reply text = field("ok"); text.is(Reply::Kind::string)) return Reply::status(text.text());
        std::vector<Reply> elements;
        while (elements.size() < lua_rawlen(lua, -1)) {
            lua_rawgeti(lua, -1, std::ssize(elements) + 1);
            elements.push_back(pop_reply(lua));
        }
        return Reply::array(std::move(elements));
    }
};

}  // namespace kunci::test
