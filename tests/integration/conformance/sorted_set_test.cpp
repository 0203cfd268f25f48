#include "script_bench.hpp"

#include <gtest/gtest.h>

#include <random>
#include <vector>

namespace kunci::test::script_bench::sorted_set {

TEST(SortedSet, of_the_model_answers_random_commands_as_the_server_does) {
    ScriptBench bench;
    std::mt19937_64 random{1};  // NOLINT(cert-msc32-c,cert-msc51-cpp): each run is the same
    const auto pick = [&](const auto& choices) { return choices[random() % choices.size()]; };
    const auto member = [&] { return pick(Words{"a", "b", "c", "d", "e", "f", ""}); };
    const auto number = [&] { return pick(Words{"-9", "-2", "-1", "0", "1", "2", "9"}); };
    const auto bound = [&] { return pick(Words{number(), number(), "-inf", "+inf"}); };
    for (int step = 0; step < 600; ++step) {
        const Words words = pick(std::vector<Words>{
            {"zadd", order_key, number(), member(), number(), member()},
            {"zadd", order_key, "xx", number(), member(), number(), member()},
            {"zrem", order_key, member(), member()},
            {"zrank", order_key, member()},
            {"zscore", order_key, member()},
            {"zrange", order_key, number(), number(), "withscores"},
            {"zcount", order_key, bound(), bound()},
            {"zrangebyscore", order_key, bound(), bound()},
            {"zrangebyscore", order_key, bound(), bound(), "withscores", "limit", "0", number()}});
        EXPECT_FALSE(bench.command(words).is(Reply::Kind::error));
        ASSERT_FALSE(HasFailure()) << "step " << step << ": " << ::testing::PrintToString(words);
    }
}

}  // namespace kunci::test::script_bench::sorted_set
