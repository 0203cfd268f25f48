// The usual end of a service: its loop is stopped, and all is destroyed. The next instance need not wait for a TTL.
#include "fixture.hpp"

#include <map>

namespace kunci::test::promises::service_end {

class ServiceEnd : public OnEachForm {
  protected:
    /// Returns when all servers have all the keys.
    void start_jobs(Client& locks, std::size_t count) const {
        for (std::size_t i = 0; i < count; ++i)
            locks.start_job(numbered(i), {.ttl = 5min, .wait_timeout = 1min});
        const auto has_all = [&] { return servers_.keys() >= count * servers_.size(); };
        ASSERT_TRUE(poll_until(has_all, 30s + slack));
    }

    /// Of a Redlock, only a quorum must be free: the end does not wait for a slow minority.
    void expect_nothing_left(std::optional<Client>& locks) {
        end_service(locks);
        std::map<std::string, std::size_t> copies;
        servers_.each_server([&](RedisServer& server) {
            const Reply keys = server.command({"KEYS", "*"});
            for (const Reply& key : keys.elements()) ++copies[key.text()];
        });
        std::erase_if(copies, [&](const auto& each) { return each.second <= servers_.size() / 2; });
        EXPECT_EQ(copies.size(), 0U) << "locks stay taken for their TTL";
    }

    /// More than are ever in flight at once.
    static constexpr std::size_t many = 520;
};
INSTANTIATE_TEST_SUITE_P(On, ServiceEnd, ::testing::ValuesIn(joined(all_forms, both_kinds)), name_of_form);

// openconfig/gnmic#944, ybrs/single-beat#35, anchan828/nest-redlock#492
TEST_P(ServiceEnd, releases_all_of_many_locks) {
    std::optional locks{client()};
    start_jobs(*locks, many);
    expect_nothing_left(locks);
}

TEST_P(ServiceEnd, releases_all_though_the_server_has_forgotten_its_scripts) {
    std::optional locks{client()};
    start_jobs(*locks, 100);
    servers_.each_server(forget_scripts);
    expect_nothing_left(locks);
}

TEST_P(ServiceEnd, releases_all_though_its_connections_were_killed) {
    std::optional locks{client()};
    start_jobs(*locks, 100);
    servers_.each_server(kill_connections);
    expect_nothing_left(locks);
}

TEST_P(ServiceEnd, is_bounded_on_a_hung_server) {
    constexpr auto timeout = 200ms;
    // Each blocking guard waits by itself. The end of a loop waits once for all.
    const std::size_t guards = is_async() ? 100 : 3;
    const int waits = is_async() ? 1 : 3;
    std::optional locks{client({.operation_timeout = timeout})};
    start_jobs(*locks, guards);
    const auto trouble = servers_.suffer(freeze);
    EXPECT_LT(time_of([&] { end_service(locks); }), (waits + 1) * timeout + slack);
}

TEST_P(ServiceEnd, leaves_nothing_of_an_acquire_in_flight) {
    std::optional locks{relayed_client(observed())};
    const std::size_t earlier_grants = observer_.count(Kind::acquired);
    servers_.each_relay([](Relay& relay) { relay.delay(Way::to_client, 400ms, 400ms); });
    locks->start_waiter("k", {.ttl = 5min, .hold_at_least = 5min});
    ASSERT_TRUE(servers_.all_get());
    end_service(locks);
    // After a stall of the machine, the grant may have come before the end. Its key then stays for `hold_at_least`.
    ASSERT_EQ(observer_.count(Kind::acquired), earlier_grants) << repeat_if_stalled(200ms);
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(ServiceEnd, does_the_releases_that_destructors_start_during_it) {
    std::optional locks{client()};
    locks->release_at_the_end(locks->acquire("token", {.ttl = 5min}));
    locks->release_at_the_end(locks->lock("guard", {.ttl = 5min}));
    expect_nothing_left(locks);
}

TEST_P(ServiceEnd, does_a_release_that_is_started_after_it) {
    std::optional locks{client()};
    Guard guard = locks->lock("k", {.ttl = 5min});
    end_service(locks);
    EXPECT_NO_THROW(guard.start_release());
    EXPECT_FALSE(guard.held());
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(ServiceEnd, keeps_a_token_and_the_least_hold_of_a_guard) {
    std::optional locks{client()};
    const LockToken token = locks->acquire("token", {.ttl = 5min});
    locks->release_at_the_end(locks->lock("guard", {.ttl = 1min, .hold_at_least = 10min}));
    end_service(locks);
    EXPECT_EQ(servers_.owner("token"), token.token());
    EXPECT_GT(servers_.ttl_left("guard"), 9min);
}

}  // namespace kunci::test::promises::service_end
