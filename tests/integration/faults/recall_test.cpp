// How the blocking client takes back an acquire that has got no answer.
#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <system_error>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST(Recall, of_an_acquire_that_was_given_up_comes_on_the_same_connection) {
    RedisServer server;
    Monitor monitor{server};
    for (int i = 0; i < 5; ++i) {
        auto locks = client(server, {.operation_timeout = 500ms});
        warm_up(locks);
        server.pause();
        std::error_code error;
        EXPECT_FALSE(locks.try_acquire("k", {.ttl = 30s}, error));
        EXPECT_EQ(error, make_error_code(Errc::no_answer)) << error.message();
        server.resume();
        EXPECT_TRUE(gone(server, "lock:k", 1s + slack));
    }
    const auto seen = monitor.stop_with_clients();
    int recalled = 0;
    for (std::size_t i = 0; i < seen.size(); ++i) {
        const auto& words = seen[i].arguments;
        if (words[0] != "SET" || words[1] != "lock:k") continue;
        // What comes next on that connection is the release of this very token.
        const auto next =
            std::ranges::find_if(seen.begin() + static_cast<std::ptrdiff_t>(i) + 1, seen.end(),
                                 [&](const auto& other) { return other.client == seen[i].client; });
        ASSERT_NE(next, seen.end()) << "nothing came behind " << words[2];
        EXPECT_EQ(next->arguments.at(0), "EVAL");
        EXPECT_EQ(next->arguments.at(4), words[2]);
        ++recalled;
    }
    EXPECT_EQ(recalled, 5);
}

}  // namespace
}  // namespace kunci::test
