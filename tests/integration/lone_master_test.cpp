// NOREPLICAS: what a master says when its replicas have left it.

#include <kunci/hiredis.hpp>

#include "support/outcomes.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"

#include <gtest/gtest.h>

#include <chrono>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST(LoneMaster, is_left_for_the_master_that_the_address_leads_to_now) {
    const RedisServer old_master;
    const RedisServer new_master;
    Relay proxy{old_master.port()};
    HiredisConnection connection{proxy.url()};
    const Outcome before = run(connection, {"SET", "k", "v"});
    EXPECT_EQ(text(before), "OK");

    proxy.lead_to(new_master.port());
    old_master.command({"CONFIG", "SET", "min-replicas-to-write", "1"});
    const Outcome refused = run(connection, {"SET", "k", "w"});
    EXPECT_TRUE(contains(text(refused), "NOREPLICAS")) << text(refused);
    EXPECT_EQ(refused.origin(), before.origin());

    const Outcome after = run(connection, {"SET", "k", "w"});
    EXPECT_EQ(text(after), "OK");
    EXPECT_EQ(after.origin(), before.origin() + 1);
    EXPECT_EQ(new_master.cli({"GET", "k"}), "w");
}

TEST(LoneMaster, gets_one_new_connection_a_second) {
    const RedisServer server{{"--min-replicas-to-write", "1"}};
    HiredisConnection connection{server.url()};
    const auto origin_of_refusal = [&] {
        const Outcome outcome = run(connection, {"SET", "k", "v"});
        EXPECT_TRUE(contains(text(outcome), "NOREPLICAS")) << text(outcome);
        return outcome.origin();
    };
    const TimePoint begun = SteadyClock::now();
    EXPECT_EQ(origin_of_refusal(), 1U);
    EXPECT_EQ(origin_of_refusal(), 2U);
    EXPECT_TRUE(poll_until([&] { return origin_of_refusal() == 3; }, patience));
    EXPECT_GE(SteadyClock::now() - begun, 1s);
}

}  // namespace
}  // namespace kunci::test
