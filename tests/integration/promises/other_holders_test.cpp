// Promise 5: release and refresh compare the token on the server. An ended tenure is never revived.
#include "fixture.hpp"
#include "support/rounds.hpp"

namespace kunci::test::promises::other_holders {

class OtherHolders : public OnEachForm {
  protected:
    /// Takes the lock when its holder has expired. A shared lock would not wait for that by itself.
    [[nodiscard]] Guard take_over(Client& locks) const {
        EXPECT_TRUE(!is_shared() || servers_.all_lose("k", in_the_end));
        return locks.lock("k", {.ttl = 30s, .wait_timeout = 5s});
    }
};
INSTANTIATE_TEST_SUITE_P(On, OtherHolders, ::testing::ValuesIn(joined(all_refreshers, shared_forms)),
                         name_of_form);

const LockOptions expiring{.ttl = 100ms, .wait_timeout = 10s, .auto_refresh = false};

// laravel/framework#26213, spring-projects/spring-integration#1888
TEST_P(OtherHolders, are_safe_from_a_late_release_which_blocks_nobody) {
    Client first = client();
    Client second = client();
    Guard late = first.lock("k", expiring);
    const Guard owner = take_over(second);
    EXPECT_FALSE(late.release());
    EXPECT_EQ(servers_.owner(), owner.token().token());
    EXPECT_FALSE(new_client().try_lock("k", {.limit = 1}));
    EXPECT_TRUE(owner.held());
    // Nothing in the first client's process is left locked either.
    EXPECT_TRUE(first.try_lock("another"));
    EXPECT_FALSE(first.try_lock("k", {.limit = 1}));
}

// redis/redis-py#416
TEST_P(OtherHolders, are_safe_though_they_share_the_lock_object) {
    Client locks = client();
    Guard expired = locks.lock("k", expiring);
    std::optional<Guard> owner;
    std::jthread{[&] { owner = take_over(locks); }}.join();
    EXPECT_FALSE(expired.release());
    EXPECT_EQ(servers_.owner(), owner.value().token().token());
}

// redis/redis-py#694
TEST_P(OtherHolders, are_told_apart_byte_by_byte_whatever_the_token) {
    Client locks = client();
    const std::string strange{"\x00\r\n %\xff\"\\", 8};
    servers_.command({"SET", "lock:k", strange, "PX", "10000"});
    LockToken token{"lock:k", strange};
    LockToken shorter{"lock:k", strange.substr(0, 7)};
    EXPECT_TRUE(locks.refresh(token, 20s));
    EXPECT_GT(servers_.ttl_left(), 10s);
    EXPECT_FALSE(locks.refresh(shorter, 1h));
    EXPECT_LE(servers_.ttl_left(), 20s);
    EXPECT_FALSE(locks.release(LockToken{"lock:k", strange.substr(0, 7)}));
    EXPECT_TRUE(locks.release(token));
    for (std::size_t i = 0; i < share_of_rounds<std::size_t>(200); ++i) {
        LockToken mine = locks.acquire(numbered(i));
        ASSERT_EQ(servers_.owner(numbered(i)), mine.token());
        ASSERT_TRUE(locks.release(mine));
    }
}

TEST_P(OtherHolders, are_safe_from_the_refresh_of_a_tenure_that_has_ended) {
    Client locks = client();
    LockToken released = locks.acquire("released");
    LockToken rebuilt{released.key(), released.token()};
    EXPECT_TRUE(locks.release(released));
    LockToken expired = locks.acquire("expired", expiring);
    ASSERT_TRUE(servers_.become_empty(in_the_end));
    for (LockToken* each : {&released, &rebuilt, &expired}) EXPECT_FALSE(locks.refresh(*each, 1min));
    EXPECT_EQ(servers_.keys(), 0U);
}

// samcook/RedLock.net#93, samcook/RedLock.net#101
TEST_P(OtherHolders, are_safe_from_a_guard_whose_key_is_gone_or_taken) {
    constexpr auto ttl = 900ms;
    Client locks = client();
    const auto expect_loss = [&](const std::string& key, const std::vector<std::string>& command,
                                 const std::string& left) {
        Guard guard = locks.lock(key, {.ttl = ttl, .wait_timeout = 10s});
        StopTime told{guard.stop_token()};
        ASSERT_TRUE(servers_.all_get(key));
        servers_.command(command);
        EXPECT_LT(time_of([&] { EXPECT_TRUE(told.await()) << command[0]; }), ttl / 3 + slack);
        EXPECT_FALSE(guard.held());
        EXPECT_EQ(servers_.owner(key), left);
        EXPECT_FALSE(guard.release());
        EXPECT_EQ(servers_.owner(key), left);
    };
    expect_loss("a", {"DEL", "lock:a"}, "(nil)");
    expect_loss("b", {"SET", "lock:b", "other"}, "other");
    expect_loss("c", {"FLUSHALL"}, "(nil)");
}

}  // namespace kunci::test::promises::other_holders
