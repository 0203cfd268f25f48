#include <kunci/connection/reply.hpp>
#include <kunci/connection/reply_kinds.hpp>
#include <kunci/engine/redis/client/reply_check.hpp>

#include <gtest/gtest.h>

namespace kunci::detail::redis {
namespace {

constexpr ReplyKinds of_set{Reply::Kind::status, Reply::Kind::nil};

TEST(ReplyCheck, takes_only_the_kinds_that_a_command_can_have) {
    EXPECT_TRUE(can_be_reply(Reply::status("OK"), of_set));
    EXPECT_TRUE(can_be_reply(Reply::nil(), of_set));
    for (const Reply& each : {Reply::integer(1), Reply::string("OK"), Reply::array({})})
        EXPECT_FALSE(can_be_reply(each, of_set));
}

TEST(ReplyCheck, takes_an_error_about_a_command_of_kunci) {
    for (const char* each :
         {"OOM command not allowed", "ERR unknown command 'DELEX', with args beginning with: 'k'",
          "ERR unknown command `evalsha`", "ERR unknown command", "ERR unknown command EVAL"})
        EXPECT_TRUE(can_be_reply(Reply::error(each), of_set)) << each;
}

TEST(ReplyCheck, knows_the_error_for_a_stray_line_of_text) {
    for (const char* each :
         {"ERR unknown command 'starting', with args beginning with: 'job' '7'",
          "ERR unknown command `Setting`", "ERR unknown command ''", "ERR unknown command '"})
        EXPECT_FALSE(can_be_reply(Reply::error(each), of_set)) << each;
}

TEST(ReplyCheck, takes_any_reply_to_a_command_of_the_user) {
    for (const Reply& each : {Reply::integer(1), Reply::nil(), Reply::error("ERR unknown command 'MINE'")})
        EXPECT_TRUE(can_be_reply(each, {}));
}

}  // namespace
}  // namespace kunci::detail::redis
