// The connection strings of other clients, as arguments of the command.

#include "program.hpp"
#include "support/mentions.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <string>

namespace kunci::test {
namespace {

TEST(ConnectionString, works_and_leaves_no_password_in_the_process_list) {
    const RedisServer server{{"--requirepass", "tops3cret"}};
    const std::string port = std::to_string(server.port());
    for (const std::string& string :
         {"127.0.0.1:" + port + ",Password=tops3cret,ssl=False",
          "redis://127.0.0.1:" + port + "?auth=tops3cret", "redis-cli -p " + port + " -a tops3cret",
          "redis-cli -u redis://tops3cret@127.0.0.1:" + port, "redis-cli -p " + port + "\n-a\ttops3cret",
          "127.0.0.1:" + port + ",pass_word  =tops3cret"}) {
        Program program{{"run", "k", "--redis", string, "--", "sh", "-c", "cat /proc/$PPID/cmdline"}, {}};
        EXPECT_EQ(program.exit_code(), 0) << program.err();
        EXPECT_TRUE(mentions(program.out(), "xxxxxxxxx"));
        EXPECT_FALSE(mentions(program.out(), "s3cret")) << program.out();
    }
}

TEST(ConnectionString, in_the_wrong_place_is_quoted_without_its_password) {
    for (const char* string : {"h:1,password=a,tops3cret", "redis://h?password=a@tops3cret",
                               "redis-cli --pass 'a tops3cret'", "redis-sentinel://tops3cret@h#m",
                               "REDISCLI_AUTH=tops3cret redis-cli", "redis:tops3cret@?host[h]"}) {
        Program program{{string, "status"}, {}};
        EXPECT_EQ(program.exit_code(), 64);
        EXPECT_TRUE(mentions(program.err(), "xxxxxxxxx"));
        EXPECT_FALSE(mentions(program.err(), "s3cret")) << program.err();
    }
}

}  // namespace
}  // namespace kunci::test
