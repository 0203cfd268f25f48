// A forked child does not inherit locks. It sends nothing for them, and keeps no connection of its parent's.
#include "fixture.hpp"
#include "support/own_descriptors.hpp"
#include "support/process_facts.hpp"

namespace kunci::test::promises::forks {

class ForkedChild : public OnEachForm {
  protected:
    /// How many sockets of this process are connected to a relay.
    [[nodiscard]] std::size_t connections() const {
        std::size_t count = 0;
        servers_.each_relay([&](Relay& relay) { count += sockets_to(relay.port()).size(); });
        return count;
    }

    /// How many releases and refreshes the servers have been asked for.
    [[nodiscard]] std::size_t scripts() const {
        std::size_t count = 0;
        servers_.each_server(
            [&](RedisServer& each) { count += each.executed("evalsha") + each.executed("eval"); });
        return count;
    }

    /// No refresh is due during a test.
    static inline const LockOptions lasting{.ttl = 10min};
};
INSTANTIATE_TEST_SUITE_P(On, ForkedChild, ::testing::ValuesIn(joined(all_refreshers, both_kinds)),
                         name_of_form);

TEST_P(ForkedChild, finds_the_stop_tokens_of_its_parents_locks_stopped) {
    Client locks = client();
    const Guard guard = locks.lock("guard");
    const std::stop_token of_guard = guard.stop_token();
    EXPECT_TRUE(holds_in_child([&] { return of_guard.stop_requested(); }));
    EXPECT_FALSE(of_guard.stop_requested());
    EXPECT_TRUE(guard.held());
}

TEST_P(ForkedChild, does_not_find_the_stop_token_of_an_ended_tenure_stopped) {
    Client locks = relayed_client({.operation_timeout = 100ms});
    std::optional guard{locks.lock("k", {.wait_timeout = 10s})};
    const std::stop_token lost = guard->stop_token();
    const auto trouble = servers_.suffer(black_hole);  // so the release has not ended at the fork
    guard.reset();
    EXPECT_TRUE(holds_in_child([&] { return !lost.stop_requested(); }));
}

TEST_P(ForkedChild, runs_its_own_stop_callbacks_and_not_its_parents) {
    Client locks = client();
    const Guard guard = locks.lock("k");
    const std::stop_token lost = guard.stop_token();
    int calls = 0;
    const auto count = [&] { ++calls; };
    std::optional<std::stop_callback<decltype(count)>> callback{std::in_place, lost, count};
    EXPECT_TRUE(holds_in_child([&] {
        const int of_parent = calls;
        callback.emplace(lost, count);
        return of_parent == 0 && calls == 1;
    }));
}

#if KUNCI_TEST_CAN_FORK_AMONG_THREADS()
TEST_P(ForkedChild, holds_nothing_though_the_fork_was_not_announced) {
    Client locks = client();
    const Guard guard = locks.lock("k", lasting);
    EXPECT_TRUE(holds_in_child([&] { return !guard.held() && guard.stop_token().stop_requested(); }));
    EXPECT_TRUE(guard.held());
}

TEST_P(ForkedChild, that_only_leaves_its_scope_sends_nothing_and_keeps_no_connection) {
    std::optional locks{relayed_client()};
    std::optional guard{locks->lock("k", lasting)};
    locks->start_job("job", lasting);
    ASSERT_TRUE(servers_.all_get("k") && servers_.all_get("job"));
    ASSERT_GE(connections(), servers_.size());
    // An acquire may miss a server. The next try takes a new key, since a release is a script.
    std::size_t tries = 0;
    const auto plain_set_reaches_all = [&] {
        const std::string key = numbered(tries++);
        locks->acquire(key, {.ttl = lasting.ttl, .limit = 1});
        return servers_.all_get(key, 200ms);
    };
    // The first such lock of a client does send a script.
    ASSERT_TRUE(poll_until(plain_set_reaches_all, in_the_end));
    let_claims_count();  // the parent sends scripts for that
    const std::size_t before = scripts();
    EXPECT_TRUE(runtime_->holds_in_child([&] {
        guard.reset();
        end_service(locks);
        return connections() == 0;
    }));
    // The parent's next command is behind all that the child may have sent on the same connections.
    ASSERT_TRUE(poll_until(plain_set_reaches_all, in_the_end));
    EXPECT_EQ(scripts(), before);
    EXPECT_EQ(servers_.copies("k") + servers_.copies("job"), 2 * servers_.size());
    EXPECT_TRUE(guard->held());
    EXPECT_TRUE(guard->release());
}

TEST_P(ForkedChild, cannot_release_its_parents_guard) {
    Client locks = client();
    Guard guard = locks.lock("k", lasting);
    EXPECT_TRUE(runtime_->holds_in_child([&] {
        std::error_code error;
        return !guard.release(error) && !guard.held();
    }));
    EXPECT_EQ(servers_.owner(), guard.token().token());
    EXPECT_TRUE(guard.release());
}
#endif

}  // namespace kunci::test::promises::forks
