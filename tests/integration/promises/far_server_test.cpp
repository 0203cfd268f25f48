// One server of a Redlock stands in another region, so no call awaits its reply.
#include "fixture.hpp"

namespace kunci::test::promises::far_server {

class FarServer : public OnEachForm {
  protected:
    /// A client that has the third server 20 ms away.
    [[nodiscard]] Client distant_client() {
        Client locks = relayed_client();
        servers_[2].relay.delay(Way::both, 10ms, 10ms);
        return locks;
    }

    /// How many requests the far server gets for `work`. By then, a follow-up release would have been sent four times.
    [[nodiscard]] std::size_t requests_for(const std::function<void()>& work) const {
        const std::size_t before = servers_[2].relay.requests();
        work();
        let_pass(Bound{1s});
        return servers_[2].relay.requests() - before;
    }

    /// The client leaves a connection that is silent for this long, and then hears no reply to what it has sent there.
    static constexpr auto overdue = 200ms;
    static constexpr std::size_t calls = 20;
    /// For the texts of scripts.
    static constexpr std::size_t spare = calls / 2;
};
INSTANTIATE_TEST_SUITE_P(On, FarServer, ::testing::ValuesIn(redlock_forms), name_of_form);

TEST_P(FarServer, gets_one_release_for_a_refused_try) {
    Client locks = distant_client();
    for (std::size_t i = 0; i < calls; ++i) servers_.occupy(std::to_string(i));
    const auto try_each = [&] {
        for (std::size_t i = 0; i < calls; ++i) EXPECT_FALSE(locks.try_lock(std::to_string(i)));
    };
    EXPECT_LE(requests_for(try_each), 2 * calls + spare) << repeat_if_stalled(overdue);
}

TEST_P(FarServer, gets_no_follow_ups_for_a_short_lock_and_keeps_no_key) {
    Client locks = distant_client();
    const auto take_each = [&] {
        for (std::size_t i = 0; i < calls; ++i) {
            const std::string key = std::to_string(i);
            EXPECT_TRUE(i % 2 == 0 ? locks.lock(key).release() : locks.release(locks.acquire(key)));
        }
    };
    // The acquire, the holder's release, its repeat in the background, and a release after the late grant.
    EXPECT_LE(requests_for(take_each), 4 * calls + spare) << repeat_if_stalled(overdue);
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(FarServer, does_not_change_what_a_repeated_release_says) {
    for (const bool is_lost : {false, true}) {
        Client locks = distant_client();
        servers_[2].relay.hold(Way::to_client);
        Guard guard = locks.lock("k", {.ttl = 5min});
        LockToken token = locks.acquire("by-hand", {.ttl = 5min});
        {
            const auto trouble = servers_.suffer(refuse_connections);
            let_pass(
                Bound{200ms});  // after that, the client looks whether a connection is closed before it sends
            EXPECT_THROW(guard.release(), ConnectionError);
            EXPECT_THROW(locks.release(token), ConnectionError);
        }
        ASSERT_TRUE(gone(servers_[2].server, "lock:k", in_the_end));
        ASSERT_TRUE(gone(servers_[2].server, "lock:by-hand", in_the_end));
        if (is_lost) servers_.command({"FLUSHALL"});
        EXPECT_EQ(guard.release(), !is_lost);
        EXPECT_EQ(locks.release(token), !is_lost);
        EXPECT_TRUE(servers_.become_empty(in_the_end));
    }
}

}  // namespace kunci::test::promises::far_server
