// Many acquires are cancelled on their way to a distant server. Each may leave a key that nobody wants.
#include "support/locks_on_redis.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class BurstOfCancellations : public ::testing::Test {
  protected:
    static constexpr auto operation_timeout = 500ms;
    static constexpr std::size_t threads = 16;
    static constexpr std::size_t rounds = 25;

    BurstOfCancellations() {
        warm_up(locks_);
        relay_.delay(Relay::Way::both, 15ms, 15ms);
    }

    /// Each thread's SET is cancelled as soon as the server has executed it, so before its answer is back.
    void cancel_on_their_way(std::size_t round) {
        std::stop_source cancel;
        const std::size_t before = server_.executed("set");
        std::vector<std::jthread> callers;
        for (std::size_t i = 0; i < threads; ++i) {
            callers.emplace_back([&, key = std::to_string(round * threads + i)] {
                std::error_code error;
                static_cast<void>(locks_.lock(
                    key, {.ttl = 1min, .wait_timeout = 20s, .cancel = cancel.get_token()}, error));
            });
        }
        EXPECT_TRUE(poll_until([&] { return server_.executed("set") >= before + threads; }, 20s));
        cancel.request_stop();
    }

    RedisServer server_;
    Relay relay_{server_.port()};
    Locks locks_ = client(relay_, {.operation_timeout = operation_timeout});
};

TEST_F(BurstOfCancellations, leaves_no_key_for_longer_than_two_operation_timeouts_and_keeps_the_connection) {
    const std::size_t connections = relay_.accepted();
    for (std::size_t round = 0; round < rounds; ++round) cancel_on_their_way(round);
    EXPECT_TRUE(poll_until([&] { return server_.command({"DBSIZE"}).integer() == 0; },
                           2 * operation_timeout + slack));
    // Answers that lie unread for 250 ms count as a silence, and a few stalls in a row add up to that.
    EXPECT_EQ(relay_.accepted(), connections) << repeat_if_stalled(100ms);
}

}  // namespace
}  // namespace kunci::test
