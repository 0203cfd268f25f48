// A Redlock goes on at full speed beside a minority in trouble. The releases for those servers must not fill its memory.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "integration/memory/allocations.hpp"
#include "support/locks_on_redis.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <deque>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// The last server is behind a relay.
template <std::size_t Servers>
class BacklogOf : public ::testing::Test {
  protected:
    /// No key expires during a test, and a lock outlasts the timeouts of a busy machine.
    static inline const LockOptions lasting{.ttl = 10min, .wait_timeout = 30s};

    BacklogOf() { warm_up(locks_, servers_); }

    /// Takes locks until a thousand more add hardly any memory. An owed release takes about a kilobyte, and the limit is
    /// about 4000 of those.
    [[nodiscard]] bool memory_stops_growing() {
        constexpr long count = 1000;
        for (int round = 0; round < 20; ++round) {
            const long before = bytes_in_use;
            for (long i = 0; i < count; ++i)
                static_cast<void>(locks_.lock(std::to_string(++last_key_), lasting));
            if (bytes_in_use - before < 100 * count) return true;
        }
        return false;
    }

    [[nodiscard]] std::vector<std::string> urls() const {
        std::vector<std::string> all;
        for (const RedisServer& each : servers_) all.push_back(each.url());
        all.back() = relay_.url();
        return all;
    }

    std::deque<RedisServer> servers_{Servers};
    Relay relay_{servers_.back().port()};
    Redlock<HiredisConnection> locks_{urls(), {.operation_timeout = 300ms}};
    long last_key_ = 0;
};

using BacklogOfThree = BacklogOf<3>;
using BacklogOfFive = BacklogOf<5>;

TEST_F(BacklogOfThree, is_bounded_for_a_server_that_is_out_of_memory) {
    relay_.delay(Relay::Way::to_client, 5ms, 5ms);  // so that the other two decide
    const OutOfMemory trouble{servers_.back()};
    EXPECT_TRUE(memory_stops_growing());
}

TEST_F(BacklogOfThree, is_bounded_for_a_server_whose_disk_fails) {
    relay_.delay(Relay::Way::to_client, 5ms, 5ms);
    const FailingDisk trouble{servers_.back()};
    EXPECT_TRUE(memory_stops_growing());
}

TEST_F(BacklogOfThree, is_bounded_for_a_server_that_falls_ever_further_behind) {
    // Each new connection gets a few replies, so the server is never silent for long.
    relay_.trickle(Relay::Way::to_server, 500, 10ms);
    const std::jthread cutter{[this](const std::stop_token& stop) {
        for (; !stop.stop_requested(); relay_.cut()) let_pass(100ms);
    }};
    EXPECT_TRUE(memory_stops_growing());
}

TEST_F(BacklogOfFive, is_bounded_for_two_silent_servers_and_holds_up_no_release_on_the_others) {
    for (const std::size_t silent : {0U, 1U}) {
        servers_[silent].pause();
        EXPECT_TRUE(memory_stops_growing()) << silent;
    }
    {
        const LockGuard guard = locks_.lock("k", lasting);  // its quorum needs the last server
        relay_.drop(Relay::Way::to_server);
    }
    relay_.heal();
    relay_.cut();  // its connections have lost bytes
    EXPECT_TRUE(gone(servers_.back(), "lock:k", 10s + slack));
}

}  // namespace
}  // namespace kunci::test
