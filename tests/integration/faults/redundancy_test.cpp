// A Redlock works with a server missing. Its observer hears of that, since the next failure stops everything.
#include "support/locks_on_redis.hpp"
#include "support/recording_observer.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <optional>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using Kind = Event::Kind;

class Redundancy : public ::testing::Test {
  protected:
    Redundancy() { warm_up(locks_, servers_); }

    /// Takes short locks until the last server has been told so. Returns what was told.
    RecordingObserver::Seen lock_until_told(Kind kind) {
        std::optional<RecordingObserver::Seen> told;
        const auto is_told = [&] {
            use_a_lock();
            for (const auto& each : observer_.seen()) {
                if (each.event.kind == kind && each.server == address()) told = each;
            }
            return told.has_value();
        };
        EXPECT_TRUE(poll_until(is_told, 30s));
        return told.value_or(RecordingObserver::Seen{});
    }

    void use_a_lock() {
        auto token = locks_.acquire("k", {.wait_timeout = 20s});
        std::error_code ignored;
        static_cast<void>(locks_.release(token, ignored));
    }

    [[nodiscard]] std::string address() const {
        return "127.0.0.1:" + std::to_string(servers_[2].port()) + "/0";
    }

    std::array<RedisServer, 3> servers_;
    RecordingObserver observer_;
    Redlock<HiredisConnection> locks_{{servers_[0].url(), servers_[1].url(), servers_[2].url()},
                                      {.observer = &observer_}};
};

TEST_F(Redundancy, is_not_told_lost_while_all_servers_work) {
    for (int i = 0; i < 200; ++i) use_a_lock();
    EXPECT_EQ(observer_.count(Kind::server_missed), 0U) << repeat_if_stalled(500ms);
}

TEST_F(Redundancy, dead_server_is_told_once_and_then_back) {
    servers_[2].kill();
    const auto missed = lock_until_told(Kind::server_missed);
    EXPECT_TRUE(missed.event.error == Errc::unreachable || missed.event.error == Errc::maybe_executed)
        << missed.detail;
    EXPECT_NE(missed.detail.find(address()), std::string::npos) << missed.detail;
    for (int i = 0; i < 200; ++i) use_a_lock();
    EXPECT_EQ(observer_.count(Kind::server_missed), 1U) << repeat_if_stalled(500ms);
    EXPECT_EQ(observer_.count(Kind::server_back), 0U) << repeat_if_stalled(500ms);
    servers_[2].restart();
    EXPECT_FALSE(lock_until_told(Kind::server_back).event.error);
}

TEST_F(Redundancy, hung_server_is_told_though_no_call_waits_for_it) {
    servers_[2].pause();
    lock_until_told(Kind::server_missed);
    servers_[2].resume();
    lock_until_told(Kind::server_back);
}

TEST_F(Redundancy, server_that_refuses_writes_is_told_with_its_words) {
    {
        const OutOfMemory full{servers_[2]};
        const auto missed = lock_until_told(Kind::server_missed);
        EXPECT_EQ(missed.event.error, Errc::out_of_memory) << repeat_if_stalled(500ms) << missed.detail;
        EXPECT_TRUE(missed.detail.contains(address())) << missed.detail;
    }
    lock_until_told(Kind::server_back);
}

TEST_F(Redundancy, is_told_lost_to_a_program_that_only_holds_a_lock) {
    const auto guard = locks_.lock("leader", {.ttl = 3s, .wait_timeout = 20s});
    servers_[2].kill();
    EXPECT_TRUE(observer_.await(Kind::server_missed));
}

}  // namespace
}  // namespace kunci::test
