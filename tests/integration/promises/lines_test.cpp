// Many callers of one client wait as one, and an idle one costs the servers little.
#include "fixture.hpp"

#include <algorithm>

namespace kunci::test::promises::lines {

class Lines : public OnEachForm {
  protected:
    [[nodiscard]] std::size_t requests() const {
        std::size_t sum = 0;
        servers_.each_relay([&](Relay& relay) { sum += relay.requests(); });
        return sum;
    }

    /// The most that one server has.
    [[nodiscard]] std::int64_t entries() const {
        std::int64_t most = 0;
        servers_.each_server([&](RedisServer& server) {
            most = std::max(most, server.command({"ZCARD", "waiters-order:{lock:k}"}).integer());
        });
        return most;
    }

    /// Counts the requests of a waiter for three seconds at a time. Returns whether one such count `is_expected`.
    /// A waiter for a Redlock needs some seconds to settle, and a node that is late costs it a release.
    [[nodiscard]] bool standby_sends(const auto& is_expected) {
        std::optional standby{relayed_client()};
        standby->start_waiter("k", {.wait_timeout = 5min, .limit = 1});
        EXPECT_TRUE(poll_until([&] { return entries() == 1; }, in_the_end));
        const auto has_its_pace = [&] {
            const std::size_t before = requests();
            let_pass(3s);
            return is_expected(requests() - before);
        };
        const bool has_sent = poll_until(has_its_pace, 30s);
        end_service(standby);
        return has_sent;
    }
};
INSTANTIATE_TEST_SUITE_P(On, Lines, ::testing::ValuesIn(joined(all_forms, both_kinds)), name_of_form);

TEST_P(Lines, have_one_entry_after_a_try_that_got_no_answer) {
    std::optional locks{relayed_client(observed(300ms))};
    servers_.occupy();
    {
        const auto trouble = servers_.suffer(freeze);
        std::error_code error;
        EXPECT_FALSE(locks->try_lock("k", {.ttl = 5min}, error));
    }
    for (int i = 0; i < 12; ++i) locks->start_waiter("k", {.wait_timeout = 5min});
    ASSERT_TRUE(observer_.await(Kind::waiting, 12));
    const std::size_t before = requests();
    ASSERT_TRUE(poll_until([&] { return requests() > before + 24; }, in_the_end));
    EXPECT_TRUE(poll_until([&] { return entries() == 1; }, in_the_end)) << entries();
    end_service(locks);
}

TEST_P(Lines, are_quiet_behind_a_guard_that_has_never_queued) {
    Client leader = client();
    const Guard guard = leader.lock("k", {.ttl = 5min});
    ASSERT_TRUE(servers_.all_get());
    EXPECT_TRUE(standby_sends([](std::size_t sent) { return sent <= 9; }));
}

TEST_P(Lines, keep_their_retry_interval_behind_a_holder_that_sends_no_message) {
    Client leader = client();
    const Guard guard = leader.lock("k", {.ttl = 5min, .hold_at_least = 1min});
    EXPECT_TRUE(standby_sends([](std::size_t sent) { return sent > 40; }));
}

using OnOneServer = Lines;
INSTANTIATE_TEST_SUITE_P(Lines, OnOneServer, ::testing::ValuesIn(one_server_forms), name_of_form);

TEST_P(OnOneServer, claim_all_free_places_at_once) {
    Client writer = client();
    std::optional locks{relayed_client(observed())};
    Guard guard = writer.lock("k");
    for (int i = 0; i < 20; ++i)
        locks->start_waiter("k", {.wait_timeout = 5min, .hold_at_least = 5min, .limit = 12});
    ASSERT_TRUE(observer_.await(Kind::waiting, 20));
    ASSERT_TRUE(poll_until([&] { return entries() == 1; }, in_the_end));
    const auto places = [&] {
        return servers_[0].server.command({"ZCOUNT", "lock:k", "1", "+inf"}).integer();
    };
    servers_[0].relay.delay(Way::to_client, 200ms, 200ms);
    ASSERT_TRUE(guard.release());
    ASSERT_TRUE(poll_until([&] { return places() > 1; }, in_the_end));
    servers_[0].relay.hold(Way::to_client);
    EXPECT_TRUE(poll_until([&] { return places() == 12; }, 5s)) << places();
    servers_.heal();
    end_service(locks);
}

}  // namespace kunci::test::promises::lines
