// The promises where the servers of a Redlock differ: a minority is not noticed, and no server has two votes.
#include "fixture.hpp"

namespace kunci::test::promises::quorum {

class Quorum : public OnEachForm {
  protected:
    void occupy_on(std::size_t server, const std::string& key = "k") const {
        servers_[server].server.command({"SET", "lock:" + key, "stranger", "EX", "600"});
    }
    /// The third address leads to the second server from now on.
    void move_third_name() const {
        servers_[2].relay.lead_to(servers_[1].server.port());
        servers_[2].relay.cut();
    }
};
INSTANTIATE_TEST_SUITE_P(On, Quorum, ::testing::ValuesIn(joined(redlock_forms, {redlock_reader})),
                         name_of_form);

TEST_P(Quorum, works_with_one_server_down_and_names_both_when_two_are) {
    servers_[0].server.kill();
    Client locks = new_client(observed(500ms));
    Guard guard = locks.lock("k", {.ttl = 3s, .wait_timeout = 10s, .fencing = !is_shared()});
    EXPECT_TRUE(observer_.await(Kind::refreshed));
    EXPECT_TRUE(guard.release());
    EXPECT_EQ(observer_.count(Kind::server_missed), 1U);
    servers_[1].server.kill();
    const auto thrown = thrown_by<Error>([&] { locks.lock("other"); });
    for (const std::size_t dead : {0U, 1U})
        EXPECT_TRUE(mentions(thrown.what(), std::to_string(servers_[dead].server.port())));
    EXPECT_TRUE(gone(servers_[2].server, "lock:other", in_the_end));
}

TEST_P(Quorum, does_not_wait_for_a_hung_server_and_cleans_it_up_later) {
    Client locks = client({.operation_timeout = 30s});
    {
        const auto trouble = freeze(servers_[2]);
        EXPECT_LT(time_of([&] { EXPECT_TRUE(locks.lock("k", {.ttl = 5min}).release()); }), slack);
    }
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

// antirez/redlock-rb#3
TEST_P(Quorum, leaves_nothing_where_somebody_else_has_one) {
    Client locks = client();
    for (const std::size_t i : {0U, 2U}) occupy_on(i);
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {.ttl = 30s}, error));
    EXPECT_EQ(error, make_error_code(Errc::lock_held)) << error.message();
    EXPECT_TRUE(gone(servers_[1].server, "lock:k", 100ms + slack));
}

// sewenew/redis-plus-plus#24
TEST_P(Quorum, is_not_held_when_nothing_is_left_of_the_lease) {
    Client locks = relayed_client();
    servers_.each_relay([](Relay& relay) { relay.delay(Way::to_client, 150ms, 150ms); });
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {.ttl = 100ms}, error));
    EXPECT_TRUE(error);
    const Guard guard = locks.lock("k", {.ttl = 2s, .wait_timeout = 10s, .auto_refresh = false});
    EXPECT_LE(guard.remaining(), 1800ms - 150ms);
}

// go-redsync/redsync#147
TEST_P(Quorum, gives_its_key_back_to_servers_that_restart_empty_one_after_the_other) {
    Client locks = client();
    const Guard guard = locks.lock("k", {.ttl = 3s, .wait_timeout = 10s});
    const std::string token{guard.token().token()};
    ASSERT_TRUE(servers_.all_get());
    for (const std::size_t i : {0U, 1U, 2U}) {
        let_claims_count();
        servers_[i].server.restart();
        EXPECT_TRUE(servers_.all_get()) << i;
        EXPECT_TRUE(guard.held());
    }
    servers_.each_server([&](RedisServer& each) { EXPECT_EQ(Servers::owner_on(each, "k"), token); });
}

// go-redsync/redsync#147
TEST_P(Quorum, takes_no_key_that_is_somebody_elses) {
    Client locks = client();
    occupy_on(0);
    const Guard guard = locks.lock("k", {.ttl = 900ms, .wait_timeout = 10s});
    const TimePoint first_end = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > first_end + 900ms; }, in_the_end))
        << repeat_if_stalled(300ms);
    EXPECT_EQ(servers_[0].server.cli({"GET", "lock:k"}), "stranger");
}

TEST_P(Quorum, refreshes_its_locks_at_once_when_one_server_is_new) {
    Client locks = client();
    // The first two grant it. A lease rests on those that answered first, and may end if one of them loses the key.
    servers_[2].server.pause();
    const Guard guard = locks.lock("k", {.ttl = 10min});
    servers_[2].server.resume();
    ASSERT_TRUE(servers_.all_get());
    let_claims_count();
    const TimePoint before = guard.valid_until();
    servers_[2].server.kill();
    servers_[2].server.restart();
    warm_up(locks);
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > before; }, 300ms + slack));
    EXPECT_TRUE(guard.held());
}

TEST_P(Quorum, is_not_made_by_one_server_to_which_a_second_name_has_moved) {
    Client locks = relayed_client();
    move_third_name();
    for (const std::size_t i : {0U, 2U}) occupy_on(i);
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {.wait_timeout = 10s, .fencing = !is_shared()}, error));
    EXPECT_EQ(error, make_error_code(Errc::misconfigured)) << error.message();
}

TEST_P(Quorum, is_not_kept_alive_by_one_server_to_which_a_second_name_has_moved) {
    Client locks = relayed_client({.operation_timeout = 1s});
    for (const char* key : {"guard", "token"}) occupy_on(0, key);
    const Guard guard = locks.lock("guard", {.ttl = 1s, .wait_timeout = 10s});
    LockToken token = locks.acquire("token", {.ttl = 60s, .wait_timeout = 10s});
    move_third_name();
    std::error_code error;
    EXPECT_FALSE(locks.refresh(token, 1h, error));
    EXPECT_LT(token.valid_until(), within(60s));
    ASSERT_TRUE(gone(servers_[2].server, "lock:guard", in_the_end));
    EXPECT_FALSE(guard.held());
}

TEST_P(Quorum, recovers_by_itself_when_a_name_that_had_moved_is_put_right) {
    Client locks = relayed_client({.operation_timeout = 1s});
    move_third_name();
    std::error_code error;
    ASSERT_TRUE(
        poll_until([&] { return !locks.lock("a", {}, error) && error == Errc::misconfigured; }, in_the_end));
    servers_[2].relay.lead_to(servers_[2].server.port());  // nobody closes the connection to the wrong one
    servers_[0].server.kill();
    EXPECT_TRUE(poll_until([&] { return locks.lock("b", {}, error).has_value(); }, in_the_end))
        << error.message();
}

}  // namespace kunci::test::promises::quorum
