// Dragonfly lets a script touch only the keys that it names. The release of a holder that has not waited names two of
// the four, so it cannot send a message there. Its waiters must not count on one.
#include <kunci/connection/reply.hpp>
#include <kunci/engine/protocol/node/queue_reply.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>

#include "script_bench.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace kunci::test::script_bench::named_keys {

constexpr std::string_view rule_of_dragonfly = R"lua(
local _VERSION = 'Lua 5.4'
local real = redis
local function checked(call)
  return function(command, key, ...)
    local is_named = command == 'time' or command == 'publish'
    for _, each in ipairs(KEYS) do is_named = is_named or each == key end
    assert(is_named, 'script tried accessing undeclared key')
    if command == 'time' then return call(command) end
    return call(command, key, ...)
  end
end
local redis = {call = checked(real.call), pcall = checked(real.pcall), sha1hex = real.sha1hex}
)lua";

class NamedKeys : public ::testing::TestWithParam<bool> {
  protected:
    [[nodiscard]] static bool must_be_named() { return GetParam(); }

    Reply run(const scripts::Script& script, const Words& keys, const Words& arguments) {
        const std::string lua = std::string{must_be_named() ? rule_of_dragonfly : ""}.append(script.text);
        Words words{"EVAL", lua, std::to_string(keys.size())};
        for (const Words* part : {&keys, &arguments}) words.insert(words.end(), part->begin(), part->end());
        return client_.command(words);
    }

    /// Returns the outlook.
    std::int64_t queue_up() {
        const Reply reply =
            run(scripts::queue_up, queue_keys, {waiter_, "0", "60000", "60000", "60000", "tells", "0"});
        return kunci::detail::protocol::QueueReply::of(reply).value().outlook;
    }

    const RedisServer server_;
    RawClient client_ = server_.control();
    const std::string holder_ = std::string(32, 'f');  // with the notify flag
    const std::string waiter_ = name_of(token_of('a', 1, ""));
};

TEST_P(NamedKeys, waiter_is_promised_a_message_only_if_the_release_sends_one) {
    RawClient listener = server_.control();
    listener.command({"SUBSCRIBE", channels.front()});
    client_.command({"SET", lock_key, holder_, "PX", "60000"});
    const bool is_promised = queue_up() == kunci::detail::protocol::QueueReply::holder_notifies;
    const bool is_sent = run(scripts::hand_over, {lock_key, mark_key}, {holder_}).integer() == 2;
    EXPECT_EQ(is_promised, is_sent);
    EXPECT_EQ(is_sent, !must_be_named());
}

TEST_P(NamedKeys, release_that_cannot_read_a_claim_ahead_reserves_the_lock) {
    RawClient listener = server_.control();
    listener.command({"SUBSCRIBE", channels.front()});
    client_.command({"SET", lock_key, holder_, "PX", "60000"});
    const std::string token = token_of('a', 1, "");
    run(scripts::queue_up, keys_of_claim_ahead, claim_ahead_of(token));
    client_.command({"SET", claim_key, waiter_ + ' ' + claim_ahead_of(token).back()});  // so that it lasts
    client_.command({"DEL", lock_key});  // a release of its own key would begin a gap
    run(scripts::hand_over, queue_keys, {holder_});
    EXPECT_EQ(client_.command({"GET", lock_key}).text(), must_be_named() ? waiter_ : token);
}

INSTANTIATE_TEST_SUITE_P(Rule, NamedKeys, ::testing::Bool(),
                         [](const auto& run) { return run.param ? "of_dragonfly" : "of_redis"; });

}  // namespace kunci::test::script_bench::named_keys
