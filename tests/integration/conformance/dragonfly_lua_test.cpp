// The scripts' third runner is tested itself, because a lenient one would pass every script.
#include "dragonfly_lua.hpp"

#include <kunci/connection/reply.hpp>

#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace kunci::test::dragonfly_lua {

/// Its server refuses the command "fail". It answers any other with its words, and a space behind each.
[[nodiscard]] Reply run(std::string_view script) {
    return DragonflyLua::run(script, {"key"}, {"7"}, [](const DragonflyLua::Words& words) {
        std::string all;
        for (const std::string& word : words) all += word + ' ';
        return words.front() == "fail" ? Reply::error("ERR failed") : Reply::string(all);
    });
}

TEST(DragonflyLua, returns_a_float_as_a_string_even_if_it_is_whole) {
    EXPECT_EQ(run("return {ARGV[1] + 1, 4 / 2, 2^3, math.floor(7 / 2), 0.5, true, false}"),
              Reply::array({Reply::integer(8), Reply::string("2"), Reply::string("8"), Reply::integer(3),
                            Reply::string("0.5"), Reply::integer(1), Reply::nil()}));
}

TEST(DragonflyLua, formats_a_float_that_is_an_argument) {
    EXPECT_EQ(run("return redis.call('echo', KEYS[1], 5, 2^43, 2^60, 3 / 2, 4 / 2 .. '')"),
              Reply::string("echo key 5 8796093022208 1.152921504606847e+18 1.5 2.0 "));
}

TEST(DragonflyLua, lets_a_script_catch_an_error) {
    EXPECT_EQ(run("return redis.pcall('fail').err"), Reply::string("ERR failed"));
    EXPECT_EQ(run("return not pcall(redis.call, 'fail')"), Reply::integer(1));
}

TEST(DragonflyLua, replies_with_an_error_to_a_script_that_fails) {
    for (const char* script : {"redis.call('fail')", "redis.call('echo', nil)", "redis.call('echo', false)",
                               "return math.min(ARGV[1], 1)", "return unknown", "unknown = 1", "no Lua",
                               "error()", "error({err = 'ERR'})", "return redis.error_reply('ERR')"})
        EXPECT_TRUE(run(script).is(Reply::Kind::error)) << script;
}

}  // namespace kunci::test::dragonfly_lua
