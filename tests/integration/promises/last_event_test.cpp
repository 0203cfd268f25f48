// Each tenure that an observer has heard of has exactly one last event, so a gauge of held locks is right.
#include "fixture.hpp"

namespace kunci::test::promises::last_event {

using Names = std::vector<std::string_view>;

class LastEvent : public OnEachForm {
  protected:
    /// The kinds of the events that have ended a tenure of `key`.
    [[nodiscard]] Names ends_of(const std::string& key = "k") const {
        Names kinds;
        for (const auto& seen : observer_.seen()) {
            if (seen.event.ends_tenure && seen.key == "lock:" + key)
                kinds.push_back(to_string(seen.event.kind));
        }
        return kinds;
    }

    [[nodiscard]] bool ends(const std::string& key = "k") const {
        return poll_until([&] { return !ends_of(key).empty(); }, in_the_end);
    }

    [[nodiscard]] auto losses() const {
        return std::ranges::count_if(observer_.seen(), [](const auto& seen) { return seen.event.is_loss(); });
    }

    /// Destroys the client, so that no further event can come, and checks the gauge. An Asio client must live until
    /// its releases have ended.
    void finish() {
        if (is_async()) poll_until([&] { return observer_.held() == 0; }, in_the_end);
        locks_.reset();
        EXPECT_EQ(observer_.held(), 0);
    }

    /// Lets each release fail at once, or succeed again.
    void forbid_releases() const { servers_.command({"ACL", "SETUSER", "default", "-@scripting", "-del"}); }
    void allow_releases() const { servers_.command({"ACL", "SETUSER", "default", "+@all"}); }

    /// No refresh is due during a test.
    static inline const LockOptions lasting{.ttl = 10min};
    std::optional<Client> locks_{client(observed())};
};
INSTANTIATE_TEST_SUITE_P(On, LastEvent, ::testing::ValuesIn(joined(all_forms, both_kinds)), name_of_form);

TEST_P(LastEvent, is_the_release_of_a_guard_by_a_call_or_by_its_destructor) {
    {
        Guard called = locks_->lock("called", lasting);
        const Guard destroyed = locks_->lock("destroyed", {.ttl = 10min, .hold_at_least = 1min});
        EXPECT_EQ(observer_.held(), 2);
        EXPECT_TRUE(called.release());
        EXPECT_FALSE(called.release());
        EXPECT_EQ(observer_.held(), 1);
    }
    ASSERT_TRUE(ends("destroyed"));
    finish();
    EXPECT_EQ(ends_of("called"), Names{"released"});
    EXPECT_EQ(ends_of("destroyed"), Names{"released"});
    EXPECT_EQ(losses(), 0);
}

TEST_P(LastEvent, is_a_loss_if_the_release_is_the_first_to_miss_the_key) {
    {
        Guard guard = locks_->lock("k", lasting);
        ASSERT_TRUE(servers_.all_get());
        let_claims_count();  // or the refresh that confirms a claim would miss the key first
        servers_.command({"DEL", "lock:k"});
        EXPECT_FALSE(guard.release());
    }
    finish();
    EXPECT_EQ(ends_of(), Names{"released"});
    EXPECT_EQ(losses(), 1);
}

TEST_P(LastEvent, is_the_loss_and_not_the_release_after_it) {
    {
        Guard guard = locks_->lock("k", {.ttl = 1s, .wait_timeout = 10s});
        ASSERT_TRUE(servers_.all_get());
        servers_.command({"DEL", "lock:k"});
        ASSERT_TRUE(ends());
        EXPECT_EQ(observer_.held(), 0);
        const std::size_t releases = observer_.count(Kind::released);
        EXPECT_FALSE(guard.release());
        EXPECT_EQ(observer_.count(Kind::released), releases + 1);
    }
    finish();
    EXPECT_EQ(ends_of(), Names{"lost"});
    EXPECT_EQ(losses(), 1);
}

TEST_P(LastEvent, is_the_loss_at_the_end_of_max_hold) {
    {
        const Guard guard = locks_->lock("k", {.ttl = 300ms, .wait_timeout = 10s, .max_hold = 100ms});
        ASSERT_TRUE(poll_until([&] { return !guard.held(); }, in_the_end));
    }
    finish();
    EXPECT_EQ(ends_of(), Names{"lost"});
}

TEST_P(LastEvent, is_the_loss_if_its_stop_callback_destroys_the_guard) {
    std::optional guard{locks_->lock("k", {.ttl = 1s, .wait_timeout = 10s})};
    {
        const std::stop_callback on_loss{guard->stop_token(), [&] { guard.reset(); }};
        servers_.kill();
        ASSERT_TRUE(ends());
    }
    finish();
    EXPECT_EQ(ends_of(), Names{"lost"});
}

TEST_P(LastEvent, is_the_first_failed_release_however_often_that_is_repeated) {
    {
        Guard guard = locks_->lock("k", lasting);
        forbid_releases();
        std::error_code error;
        EXPECT_FALSE(guard.release(error));
        EXPECT_FALSE(guard.release(error));
        EXPECT_EQ(observer_.count(Kind::release_failed), 2U);
        allow_releases();
    }
    EXPECT_TRUE(servers_.all_lose("k", in_the_end));
    finish();
    EXPECT_EQ(ends_of(), Names{"release_failed"});
}

TEST_P(LastEvent, is_the_failed_release_of_a_destructor_and_not_its_retry_in_the_background) {
    locks_ = relayed_client(observed(300ms));
    std::optional guard{locks_->lock("k", {.ttl = 10min, .wait_timeout = 10s})};
    {
        const auto trouble = servers_.suffer(black_hole);
        guard.reset();
        ASSERT_TRUE(ends());
    }
    EXPECT_TRUE(servers_.all_lose("k", in_the_end));
    finish();
    EXPECT_EQ(ends_of(), Names{"release_failed"});
}

TEST_P(LastEvent, comes_for_each_key_of_a_guard_even_if_the_first_release_fails) {
    {
        std::vector<std::string> keys{"a", "z"};
        while (keys.size() < 17) keys.push_back(numbered(keys.size()));  // "a" is beyond the first releases
        const Guard guard = locks_->lock_all(keys, lasting);
        EXPECT_EQ(observer_.held(), 17);
        forbid_releases();
    }
    ASSERT_TRUE(ends("a") && ends("z"));
    finish();
    EXPECT_EQ(ends_of("z"), Names{"release_failed"});
    EXPECT_EQ(ends_of("a"), Names{is_async() ? "release_failed" : "abandoned"});
}

TEST_P(LastEvent, comes_for_a_key_that_is_given_back_since_another_is_busy) {
    servers_.occupy("b");
    EXPECT_FALSE(locks_->try_lock_all({"a", "b"}, lasting));
    ASSERT_TRUE(ends("a"));
    finish();
    EXPECT_EQ(ends_of("a"), Names{"released"});
    EXPECT_EQ(ends_of("b"), Names{});
}

TEST_P(LastEvent, comes_for_a_guard_that_outlives_its_client) {
    std::optional guard{locks_->lock("k", lasting)};
    locks_.reset();
    if (is_async()) {
        EXPECT_TRUE(guard->release());  // the destructor of its last guard silences an Asio client
    }
    guard.reset();
    EXPECT_EQ(observer_.held(), 0);
    EXPECT_EQ(ends_of().size(), 1U);
    EXPECT_TRUE(is_given_back());
}

TEST_P(LastEvent, comes_when_the_client_ends_on_a_hung_server) {
    locks_ = client(observed(1s));
    std::optional guard{locks_->lock("k", {.ttl = 10min, .wait_timeout = 10s})};
    const auto trouble = servers_.suffer(freeze);
    guard.reset();
    finish();
    EXPECT_EQ(ends_of(), Names{"release_failed"});
}

TEST_P(LastEvent, is_the_only_error_if_the_key_is_gone_and_there_is_none_while_a_quorum_has_it) {
    const Guard guard = locks_->lock("k", {.ttl = 3s, .wait_timeout = 10s});
    ASSERT_TRUE(servers_.all_get());
    let_claims_count();
    servers_[0].server.command({"DEL", "lock:k"});
    ASSERT_TRUE(is_redlock() ? servers_.all_get() : ends());  // a refresh gives the key back to that server
    EXPECT_EQ(guard.held(), is_redlock());
    for (const auto& seen : observer_.seen()) EXPECT_EQ(seen.event.is_error(), seen.event.kind == Kind::lost);
}

TEST_P(LastEvent, of_a_token_is_its_grant_however_it_is_released) {
    LockToken twice = locks_->acquire("twice", lasting);
    LockToken copy = twice;
    EXPECT_EQ(observer_.held(), 0);
    EXPECT_TRUE(locks_->release(twice));
    EXPECT_FALSE(locks_->release(copy));
    EXPECT_TRUE(client(observed()).release(locks_->acquire("elsewhere", lasting)));
    static_cast<void>(locks_->acquire("never", lasting));
    finish();
    for (const char* key : {"twice", "elsewhere", "never"}) EXPECT_EQ(ends_of(key), Names{"acquired"}) << key;
}

TEST_P(LastEvent, of_a_guard_is_its_own_even_if_its_token_was_released) {
    {
        Guard guard = locks_->lock("k", lasting);
        ASSERT_TRUE(servers_.all_get());
        let_claims_count();  // or the refresh that confirms a claim would report a loss first
        EXPECT_TRUE(locks_->release(guard.token()));
        EXPECT_EQ(observer_.held(), 1);
        static_cast<void>(guard.release());
    }
    finish();
    EXPECT_EQ(ends_of(), Names{"released"});
}

TEST_P(LastEvent, stays_with_the_parent_of_a_forked_child) {
    const Guard guard = locks_->lock("k", lasting);
    EXPECT_TRUE(runtime_->holds_in_child([&] { return !guard.held() && ends_of().empty(); }));
}

TEST_P(LastEvent, of_a_clean_shutdown_and_the_cancelled_wait_before_it_are_no_errors) {
    servers_.occupy("busy");
    {
        const Guard guard = locks_->lock("k", lasting);
        EXPECT_FALSE(locks_->try_lock("busy"));
        const std::size_t waits = observer_.count(Kind::waiting);
        const std::jthread waiter{[&](const std::stop_token& stop) {
            std::error_code error;
            EXPECT_FALSE(locks_->lock("busy", {.wait_timeout = 1h, .cancel = stop}, error));
        }};
        ASSERT_TRUE(observer_.await(Kind::waiting, waits + 1));
    }
    finish();
    EXPECT_EQ(observer_.count(Kind::failed), 1U);
    for (const auto& seen : observer_.seen()) {
        EXPECT_FALSE(seen.event.is_error()) << to_string(seen.event.kind) << ": " << seen.event.error_name();
    }
}

}  // namespace kunci::test::promises::last_event
