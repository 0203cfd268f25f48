// Promise 3: an operation is done, refused or unknown. A lost answer proves nothing, and what is told is true.
#include "fixture.hpp"
#include "support/rounds.hpp"

#include <algorithm>
#include <cstdint>

namespace kunci::test::promises::outcomes {

using Outcomes = OnEachForm;
INSTANTIATE_TEST_SUITE_P(On, Outcomes, ::testing::ValuesIn(joined(all_forms, shared_forms)), name_of_form);

// bsm/redislock#79
TEST_P(Outcomes, taken_and_broken_are_told_apart_and_say_why) {
    Client locks = client();
    servers_.occupy("taken");
    EXPECT_FALSE(locks.try_lock("taken"));
    EXPECT_THROW(locks.lock("taken"), LockAcquisitionFailed);
    {
        const auto trouble = servers_.suffer(fault_of<OutOfMemory>);
        const auto full = thrown_by<ServerError>([&] { locks.try_lock("k"); });
        EXPECT_EQ(full.errc(), Errc::out_of_memory);
        EXPECT_TRUE(mentions(full.what(), "OOM command not allowed"));
    }
    servers_.kill();
    Client unconnected = new_client();
    const auto dead = thrown_by<ConnectionError>([&] { unconnected.try_lock("k"); });
    EXPECT_EQ(dead.code(), Errc::unreachable) << dead.what();
    EXPECT_TRUE(mentions(dead.what(), "Connection refused"));
    EXPECT_THROW(locks.try_lock("k"), ConnectionError);
    servers_.restart();
}

TEST_P(Outcomes, a_dead_server_is_told_at_once) {
    Client locks = new_client();
    servers_.kill();
    std::error_code error;
    EXPECT_LT(time_of([&] { EXPECT_FALSE(locks.try_lock("k", {}, error)); }), slack);
    EXPECT_EQ(error, Errc::unreachable);
    servers_.restart();
    EXPECT_TRUE(locks.try_lock("k", {.wait_timeout = 5s}));
}

// mike-marcacci/node-redlock#369
TEST_P(Outcomes, a_client_is_not_refused_by_its_own_lost_reply) {
    Client locks = relayed_client({.operation_timeout = 200ms});
    servers_.each_relay([&](Relay& relay) { relay.drop_replies(1, is_shared() ? "EVALSHA" : "SET"); });
    const auto took = time_of([&] {
        const Guard guard = locks.lock("k", {.ttl = 10s, .wait_timeout = 3s});
        EXPECT_TRUE(guard.held());
        EXPECT_EQ(servers_.owner(), guard.token().token());
    });
    EXPECT_EQ(servers_[0].relay.dropped_replies(), 1U);
    EXPECT_LT(took, 300ms + slack);
}

// redis/redis-py#4258
TEST_P(Outcomes, a_release_that_failed_can_be_repeated) {
    Client locks = relayed_client(observed());
    Guard guard = locks.lock("k", {.ttl = 60s});
    LockToken token = acquire_everywhere(locks, "by-hand", {.ttl = 60s});
    ASSERT_TRUE(servers_.all_get("k"));
    {
        const auto trouble = servers_.suffer(refuse_connections);
        EXPECT_THROW(guard.release(), ConnectionError);
        EXPECT_THROW(locks.release(token), ConnectionError);
        EXPECT_FALSE(guard.held()) << "it has asked for the end";
    }
    EXPECT_TRUE(guard.release());
    EXPECT_TRUE(locks.release(token));
    EXPECT_FALSE(servers_.is_taken("k") || servers_.is_taken("by-hand"));
    EXPECT_TRUE(servers_.become_empty(in_the_end));
    EXPECT_TRUE(observer_.await(Kind::release_failed));
}

TEST_P(Outcomes, of_refresh_and_release_keep_what_is_certain_and_can_be_tried_again) {
    Client locks = relayed_client({.operation_timeout = 500ms});
    LockToken token = acquire_everywhere(locks, "k", {.ttl = 30s});
    const TimePoint valid_until = token.valid_until();
    const auto lose_a_reply = [&] { servers_.each_relay([](Relay& relay) { relay.drop_replies(1); }); };
    std::error_code error;
    lose_a_reply();
    EXPECT_THROW(locks.refresh(token, 60s), ConnectionError);
    EXPECT_EQ(token.valid_until(), valid_until) << "the lease is what it was";
    ASSERT_TRUE(locks.refresh(token, 60s, error)) << repeat_if_stalled(200ms) << error.message();
    EXPECT_GT(token.valid_until(), valid_until);

    warm_up(locks);
    lose_a_reply();
    EXPECT_FALSE(locks.release(token, error));
    EXPECT_EQ(error, make_error_code(Errc::no_answer)) << error.message();
    EXPECT_FALSE(locks.refresh(token, 60s)) << "its release may come into effect at any time";
    EXPECT_TRUE(locks.release(token, error)) << repeat_if_stalled(200ms) << "the first attempt has done it";
    EXPECT_FALSE(servers_.is_taken());
}

// ---- the connection is cut, and there is no other: nobody can know ----

TEST_P(Outcomes, that_nobody_can_know_are_told_as_such_and_leave_no_orphan) {
    constexpr auto own_orphan = 1s;  // far less than the TTL
    for (const auto way : {Way::to_server, Way::to_client}) {
        for (const std::size_t bytes : {0U, 1U, 3U, 4U, 40U, 90U}) {
            SCOPED_TRACE(bytes);
            // A client of its own, since the one before may still look out for its late commands.
            Client locks = relayed_client({.operation_timeout = 2s});
            servers_.each_relay([&](Relay& relay) {
                relay.refuse();
                relay.cut_after(way, bytes);
            });
            std::error_code error;
            std::optional<LockToken> token = locks.try_acquire("k", {.ttl = 30s}, error);
            servers_.heal();
            if (token) {  // the reply is shorter than that
                EXPECT_EQ(servers_.owner(), token->token());
                poll_until([&] { return locks.release(*token, error) || !error; }, in_the_end);
            } else {
                EXPECT_EQ(error, Errc::maybe_executed) << error.message();
            }
            const auto own = time_of(
                [&] { EXPECT_TRUE(locks.lock("k", {.ttl = 30s, .wait_timeout = 10s, .limit = 1}).held()); });
            EXPECT_LT(own, own_orphan + slack) << "locked out by itself";
            EXPECT_TRUE(servers_.all_lose("k", own_orphan + slack));
        }
    }
}

// ---- the connection is cut, and the next one works: everything is found out ----

class UnknownOutcomes : public OnEachForm {
  protected:
    void TearDown() override {
        {
            const Client last = std::move(locks_);
        }
        OnEachForm::TearDown();
    }

    /// Runs `action` undisturbed, and then for each byte that it sends and receives, with the connections cut
    /// behind that byte. Each run has a key of its own, so that no slow server disturbs the next one.
    void cut_at_every_byte(const std::function<void(const std::string&)>& action, std::size_t step = 1) {
        std::size_t runs = 100;  // so all keys have the same length
        action(numbered(runs++));
        for (const auto way : {Way::to_server, Way::to_client}) {
            warm_up(locks_);
            const std::vector<std::uint64_t> before = bytes_so_far(way);
            action(numbered(runs++));
            const std::vector<std::uint64_t> after = bytes_so_far(way);
            std::size_t size = 0;  // a slow server may not have had its bytes yet
            for (std::size_t i = 0; i < after.size(); ++i)
                size = std::max(size, static_cast<std::size_t>(after[i] - before[i]));
            ASSERT_GT(size, 3U);
            // A Redlock, a brief run and the long requests of a shared lock take longer steps.
            const std::size_t stretch = std::max(
                {servers_.size(), 5 / share_of_rounds<std::size_t>(5), is_shared() ? size / step / 40 : 0});
            for (std::size_t bytes = 0; bytes <= size;
                 bytes += way == Way::to_server ? step * stretch : step) {
                SCOPED_TRACE((way == Way::to_server ? "request cut behind byte " : "reply cut behind byte ") +
                             std::to_string(bytes));
                // On connections that work: those before may have been cut when all was said.
                warm_up(locks_);
                servers_.each_relay([&](Relay& relay) { relay.cut_after(way, bytes); });
                action(numbered(runs++));
                servers_.heal();
                if (HasFailure()) return;
            }
        }
        EXPECT_GT(servers_[0].relay.cuts(), 10U);
    }

    [[nodiscard]] std::vector<std::uint64_t> bytes_so_far(Way way) const {
        std::vector<std::uint64_t> counts;
        servers_.each_relay([&](Relay& relay) { counts.push_back(relay.bytes(way)); });
        return counts;
    }

    Client locks_ = relayed_client({.operation_timeout = 2s});
};
INSTANTIATE_TEST_SUITE_P(On, UnknownOutcomes, ::testing::ValuesIn(joined(all_forms, both_kinds)),
                         name_of_form);

TEST_P(UnknownOutcomes, of_an_acquire_that_was_cut_anywhere_is_found_out) {
    cut_at_every_byte([&](const std::string& key) {
        const std::optional<LockToken> token = locks_.try_acquire(key, {.ttl = 30s});
        ASSERT_TRUE(token) << "it was free";
        EXPECT_EQ(servers_.owner(key), token->token());
        EXPECT_GT(token->valid_until(), SteadyClock::now());
    });
}

TEST_P(UnknownOutcomes, of_an_acquire_of_a_taken_lock_that_was_cut_anywhere_is_found_out) {
    cut_at_every_byte([&](const std::string& key) {
        servers_.occupy(key);
        std::error_code error;
        EXPECT_FALSE(locks_.acquire(key, {.ttl = 30s}, error));
        EXPECT_EQ(error, make_error_code(Errc::lock_held)) << error.message();
        EXPECT_EQ(servers_.owner(key), "stranger");
    });
}

TEST_P(UnknownOutcomes, of_a_refresh_that_was_cut_anywhere_is_found_out) {
    LockToken token = locks_.acquire("k", {.ttl = 30s, .wait_timeout = 10s});
    cut_at_every_byte([&](const std::string&) {
        const TimePoint before = token.valid_until();
        EXPECT_TRUE(locks_.refresh(token, 30s));
        EXPECT_GE(token.valid_until(), before);
        EXPECT_EQ(servers_.owner(), token.token());
    });
    warm_up(locks_);
    servers_.command({"DEL", "lock:k"});
    EXPECT_FALSE(locks_.refresh(token, 30s));
    EXPECT_FALSE(servers_.is_taken()) << "a refresh creates nothing";
}

TEST_P(UnknownOutcomes, of_a_release_that_was_cut_anywhere_is_found_out) {
    cut_at_every_byte([&](const std::string& key) {
        std::optional<LockToken> token = locks_.try_acquire(key, {.ttl = 30s});
        ASSERT_TRUE(token) << "it was free";
        EXPECT_TRUE(locks_.release(*token));
        EXPECT_FALSE(servers_.is_taken(key));
    });
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

TEST_P(UnknownOutcomes, of_scripts_that_are_sent_as_text_and_cut_anywhere_are_found_out) {
    cut_at_every_byte(
        [&](const std::string& key) {
            std::optional<LockToken> token = locks_.try_acquire(key, {.ttl = 30s});
            ASSERT_TRUE(token);
            servers_.each_server(forget_scripts);
            EXPECT_TRUE(locks_.refresh(*token, 60s));
            servers_.each_server(forget_scripts);
            EXPECT_TRUE(locks_.release(*token));
            EXPECT_FALSE(servers_.is_taken(key));
        },
        13);
}

TEST_P(UnknownOutcomes, of_a_guard_that_was_cut_anywhere_leave_nothing_behind) {
    cut_at_every_byte(
        [&](const std::string& key) {
            {
                const std::optional<Guard> guard = locks_.try_lock(key, {.ttl = 30s});
                ASSERT_TRUE(guard);
                EXPECT_TRUE(guard->held());
            }
            EXPECT_TRUE(is_given_back(key));
        },
        3);
}

}  // namespace kunci::test::promises::outcomes
