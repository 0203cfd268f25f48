#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/sha1.hpp>
#include <kunci/testing/model_redis.hpp>

#include "support/raw_client.hpp"
#include "support/redis_server.hpp"

#ifndef KUNCI_TEST_WITHOUT_LUA
#include "dragonfly_lua.hpp"
#endif

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <ostream>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace kunci::test::script_bench {

namespace scripts = kunci::detail::scripts;
using Words = std::vector<std::string>;

inline const std::string lock_key = "lock:k";
inline const std::string mark_key = "waiters:{lock:k}";
inline const std::string order_key = "waiters-order:{lock:k}";
inline const std::string alive_key = "waiters-alive:{lock:k}";
inline const std::string counter_key = "fence:{lock:k}";
inline const std::string claim_key = "lock:k{lock:k}@kunci-claim";
inline const Words queue_keys{lock_key, mark_key, order_key, alive_key};
inline const Words keys_of_claim_ahead{lock_key, mark_key, order_key, alive_key, claim_key};
inline const Words all_keys{lock_key, mark_key, order_key, alive_key, counter_key};

// Those of a fenced store.
inline const std::string data_key = "data";
inline const std::string newest_key = "newest:{data}";

inline const Words compared_keys{lock_key,  mark_key,    order_key, alive_key,
                                 claim_key, counter_key, data_key,  newest_key};

/// The clients "a" and "b" listen. The client "c" does not.
inline const Words channels{"kunci:" + std::string(16, 'a'), "kunci:" + std::string(16, 'b')};

/// Returns a token that begins with the letter of its client. `rest`: its kind and its label.
[[nodiscard]] inline std::string token_of(char client, int number, std::string_view rest = "*") {
    const std::string digits = std::to_string(number);
    return std::string(32 - digits.size(), client).append(digits).append(rest);
}

[[nodiscard]] inline std::string name_of(const std::string& token) {
    return std::string(16, token.front())
        .append(scripts::sha1_hex(kunci::detail::without_label(token)).data(), 16)
        .append(kunci::detail::kind_of(token))
        .append(scripts::waiter_suffix);
}

inline const std::string receipt(32, 'e');

/// Returns the arguments of a poll that claims ahead. `ticket`: "0" for a new waiter.
[[nodiscard]] inline Words claim_ahead_of(const std::string& token, const std::string& ticket = "0") {
    return {name_of(token), ticket,   "100000", "100000",
            "400000",       "claims", "0",      "170000 " + receipt + ' ' + token};
}

/// Unlike `to_text`, it shows whether a number is a string.
[[nodiscard]] inline std::string described(const Reply& reply) {
    if (reply.is(Reply::Kind::string)) return '"' + reply.text() + '"';
    if (!reply.is(Reply::Kind::array)) return to_text(reply);
    std::string text;
    for (const Reply& each : reply.elements()) text += (text.empty() ? "" : ", ") + described(each);
    return '{' + text + '}';
}

/// What a server has under one key.
struct Stored {
    std::string type = "none";
    std::int64_t ttl = -2;
    testing::Keyspace::Hash content = {};  // a string is the value of the field ""

    bool operator==(const Stored&) const = default;
    friend std::ostream& operator<<(std::ostream& out, const Stored& stored) {
        return out << stored.type << " for " << stored.ttl << ": "
                   << ::testing::PrintToString(stored.content);
    }
};

/// Lua that goes in front of a script, and gives it a clock that the test moves. The first argument is the time in
/// microseconds. The first key is a hash of the expiries, which the server itself never gets.
///
/// It also has a rule of Dragonfly: a key must be named. Only a lone release may break it, and a script that
/// takes a claim ahead out of its key.
inline constexpr std::string_view clock_of_test = R"lua(
local real, spread, expiries, micros = redis, table.unpack or unpack, KEYS[1], ARGV[1]
local KEYS, ARGV, millis = {spread(KEYS, 2)}, {spread(ARGV, 2)}, tonumber(micros:sub(1, -4))
local function expire(key, span)
  assert(span % 1 == 0, 'no integer')
  if span + 0 <= 0 then return real.call('del', key) end
  real.call('hset', expiries, key, string.format('%.0f', millis + span))
  return 1
end
local function set(key, value, ...)
  local options = {...}
  local refused_if = ({nx = 1, xx = 0})[options[1]]
  if real.call('exists', key) == refused_if then return false end
  local span = options[refused_if and 3 or 2]
  assert(not span or span + 0 > 0, 'invalid expire time')
  local reply = real.call('set', key, value)
  if span then expire(key, span) else real.call('hdel', expiries, key) end
  return reply
end
local function timed(call)
  return function(command, key, ...)
    if command == 'time' then return {micros:sub(1, -7), micros:sub(-6)} end
    if command == 'publish' then return call(command, key, ...) end
    local takes_claim = (command == 'get' or command == 'del') and key == 'lock:k{lock:k}@kunci-claim'
    local is_named = #KEYS == 2 or takes_claim
    for _, each in ipairs(KEYS) do is_named = is_named or each == key end
    assert(is_named, 'undeclared key')
    local exists = real.call('exists', key) == 1
    if not exists then real.call('hdel', expiries, key) end
    local ends = real.call('hget', expiries, key)
    if command == 'pttl' then return ends and ends - millis or exists and -1 or -2 end
    if command == 'pexpire' then return exists and expire(key, ...) or 0 end
    if command == 'set' then return set(key, ...) end
    return call(command, key, ...)
  end
end
local redis = {call = timed(real.call), pcall = timed(real.pcall),
  sha1hex = real.sha1hex, error_reply = real.error_reply}
)lua";

inline constexpr std::string_view run_command = "return redis.call(spread(ARGV))";

inline constexpr std::string_view remove_expired = R"lua(
for _, key in ipairs(KEYS) do
  if tonumber(real.call('hget', expiries, key) or millis) < millis then real.call('del', key) end
end
)lua";

/// Returns the members of a `Stored` for each key.
inline constexpr std::string_view list_keys = R"lua(
local all = {}
for i, key in ipairs(KEYS) do
  local kind, content = real.call('type', key).ok, {}
  if kind == 'string' then content = {'', real.call('get', key)} end
  if kind == 'hash' then content = real.call('hgetall', key) end
  if kind == 'zset' then
    content = real.call('zrange', key, 0, -1, 'withscores')
    for j = 2, #content, 2 do content[j] = string.format('%.0f', content[j] + 0) end
  end
  all[i] = {kind, redis.call('pttl', key), content}
end
return all
)lua";

/// A real server and a model, with the same listeners and one clock that the test moves. Each call goes to both, and
/// expects exactly the same replies, keys and messages. Any two errors are the same.
///
/// A script also runs on Lua 5.4, over a copy of the model, and must do the same there.
class ScriptBench final : testing::detail::Audience {
  public:
    ScriptBench() {
        for (const std::string& channel : channels) listener_.command({"SUBSCRIBE", channel});
    }

    /// Returns the time in milliseconds since 1970.
    [[nodiscard]] std::int64_t now() const { return now_ / std::chrono::milliseconds{1}; }

    void start_over() {
        client_.command({"FLUSHALL"});
        model_ = {};
        compare_keys();
    }

    void advance(std::chrono::microseconds span) {
        now_ += span;
        on_server(remove_expired, compared_keys, {});
        compare_keys();
    }

    /// Returns the reply of the real server.
    Reply run(const scripts::Script& script, const Words& keys, const Words& arguments) {
        Words words{"EVAL", std::string{script.text}, std::to_string(keys.size())};
        for (const Words* part : {&keys, &arguments}) words.insert(words.end(), part->begin(), part->end());
        testing::ModelRedis before = model_;
        Reply reply = compared(on_server(script.text, keys, arguments), words);
        compare_with_lua(before, script, keys, arguments, reply);
        EXPECT_TRUE(script.replies.contains(reply.kind())) << to_text(reply);
        return reply;
    }
    /// REQUIRES: its name and its options are in lower case. The expiry of a SET is a PX.
    Reply command(const Words& words) {
        return compared(on_server(run_command, compared_keys, words), words);
    }

    /// Returns what the real server has now.
    [[nodiscard]] const Stored& stored(const std::string& key) const { return stored_.at(key); }
    /// Returns the messages of the last call.
    [[nodiscard]] const Words& messages() const { return messages_; }

  private:
    using Published = std::vector<std::pair<std::string, std::string>>;  // channels and messages

    Reply on_server(std::string_view lua, const Words& keys, const Words& arguments) {
        std::string& digest = digests_[lua];
        if (digest.empty())
            digest = client_.command({"SCRIPT", "LOAD", std::string{clock_of_test}.append(lua)}).text();
        Words words{"EVALSHA", digest, std::to_string(keys.size() + 1), "expiries"};
        words.insert(words.end(), keys.begin(), keys.end());
        words.push_back(std::to_string(now_.count()));
        words.insert(words.end(), arguments.begin(), arguments.end());
        return client_.command(words);
    }

    Reply on_model(testing::ModelRedis& model, const Words& words) {
        Command command{words.front()};
        for (std::size_t i = 1; i < words.size(); ++i) command.add(words[i]);
        return model.execute(command, now_, this);
    }

    static void compare_replies(const Reply& of_server, const Reply& other, std::string_view runner) {
        EXPECT_TRUE(of_server == other || (of_server.is(Reply::Kind::error) && other.is(Reply::Kind::error)))
            << "server: " << described(of_server) << '\n'
            << runner << ": " << described(other);
    }

    Reply compared(Reply of_server, const Words& words) {
        compare_replies(of_server, on_model(model_, words), "model");
        compare_keys();
        compare_messages();
        return of_server;
    }

#ifdef KUNCI_TEST_WITHOUT_LUA
    static void compare_with_lua(const auto&... /*unused*/) {}
#else
    /// `model`: has the keys from before the script.
    void compare_with_lua(testing::ModelRedis& model, const scripts::Script& script, const Words& keys,
                          const Words& arguments, const Reply& of_server) {
        SCOPED_TRACE("on Lua 5.4: " + std::string{script.sha1} + ' ' + ::testing::PrintToString(arguments));
        const auto execute = [&](const Words& words) { return on_model(model, words); };
        compare_replies(of_server, DragonflyLua::run(script.text, keys, arguments, execute), "Lua 5.4");
        for (const std::string& key : compared_keys) EXPECT_EQ(stored(key), in_model(model, key)) << key;
        EXPECT_EQ(published_by_server_, std::exchange(published_by_model_, {}));
    }
#endif

    void compare_keys() {
        const Reply all = on_server(list_keys, compared_keys, {});
        ASSERT_EQ(all.elements().size(), compared_keys.size()) << to_text(all);
        for (std::size_t i = 0; i < compared_keys.size(); ++i) {
            const std::vector<Reply>& parts = all.elements()[i].elements();
            Stored& stored = stored_[compared_keys[i]] = {parts.at(0).text(), parts.at(1).integer()};
            const std::vector<Reply>& content = parts.at(2).elements();
            for (std::size_t j = 0; j + 1 < content.size(); j += 2)
                stored.content.emplace(content[j].text(), content[j + 1].text());
            EXPECT_EQ(stored, in_model(model_, compared_keys[i])) << compared_keys[i];
        }
    }

    [[nodiscard]] Stored in_model(testing::ModelRedis& model, const std::string& key) const {
        Stored stored{model.execute(Command{"TYPE"}.add(key), now_).text(),
                      model.execute(Command{"PTTL"}.add(key), now_).integer()};
        const testing::Keyspace::Entry* entry = model.find(key);
        if (entry == nullptr) return stored;
        if (const auto* value = std::get_if<std::string>(&entry->value)) stored.content.emplace("", *value);
        if (const auto* fields = std::get_if<testing::Keyspace::Hash>(&entry->value))
            stored.content = *fields;
        return stored;
    }

    void compare_messages() {
        client_.command({"PUBLISH", channels.front(), "end"});
        messages_.clear();
        published_by_server_.clear();
        for (Reply push = listener_.read_reply(); push.elements().at(2).text() != "end";
             push = listener_.read_reply()) {
            messages_.push_back(push.elements()[2].text());
            published_by_server_.emplace_back(push.elements()[1].text(), messages_.back());
        }
        EXPECT_EQ(published_by_server_, std::exchange(published_by_model_, {}));
    }

    std::int64_t publish(std::string_view channel, std::string_view message) override {
        if (std::ranges::find(channels, channel) == channels.end()) return 0;
        published_by_model_.emplace_back(channel, message);
        return 1;
    }

    const RedisServer server_;
    RawClient client_ = server_.control();
    RawClient listener_ = server_.control();
    testing::ModelRedis model_;
    std::chrono::microseconds now_ = std::chrono::seconds{1'700'000'000};
    std::map<std::string_view, std::string> digests_;  // by script
    std::map<std::string, Stored> stored_;             // by key
    Words messages_;
    Published published_by_server_;
    Published published_by_model_;
};

}  // namespace kunci::test::script_bench
