// What a lock must do, whatever servers are behind it.

#include <kunci/kunci.hpp>

#include "integration/conformance/lock_worlds.hpp"
#include "support/mentions.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <future>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

class LockConformance : public ::testing::TestWithParam<WorldKind> {
  protected:
    [[nodiscard]] std::string stored(std::string_view key) {
        return world_->command({"GET", "lock:" + std::string{key}}).text();
    }
    [[nodiscard]] bool exists(std::string_view key) {
        return world_->command({"EXISTS", "lock:" + std::string{key}}).integer() == 1;
    }
    [[nodiscard]] std::int64_t pttl(std::string_view key) {
        return world_->command({"PTTL", "lock:" + std::string{key}}).integer();
    }

    const std::unique_ptr<World> world_ = GetParam().make();
    const std::shared_ptr<LockOperations> first_ = world_->locks();
    const std::shared_ptr<LockOperations> second_ = world_->locks();
    LockOperations& a_ = *first_;
    LockOperations& b_ = *second_;
};

INSTANTIATE_TEST_SUITE_P(On, LockConformance, ::testing::ValuesIn(world_kinds),
                         ::testing::PrintToStringParamName());

using namespace std::chrono_literals;

// ---- exclusion and ownership ----

TEST_P(LockConformance, stores_the_token_alone_under_the_prefixed_key) {
    const auto token = a_.acquire("k", {.ttl = 10s});
    EXPECT_EQ(token.key(), "lock:k");
    EXPECT_EQ(stored("k"), token.token());
    EXPECT_GT(pttl("k"), 0);
    EXPECT_LE(pttl("k"), 10'000);
}

TEST_P(LockConformance, is_held_by_one_at_a_time) {
    auto first = a_.try_acquire("k");
    ASSERT_TRUE(first);
    EXPECT_FALSE(b_.try_acquire("k"));
    EXPECT_FALSE(a_.try_acquire("k"));
    EXPECT_TRUE(a_.release(*first));
    EXPECT_TRUE(b_.try_acquire("k"));
}

TEST_P(LockConformance, of_one_key_does_not_touch_another) {
    const auto one = a_.acquire("one");
    const auto two = a_.acquire("two");
    EXPECT_TRUE(a_.release(one));
    EXPECT_EQ(stored("two"), two.token());
}

TEST_P(LockConformance, has_a_fresh_token_in_every_tenure) {
    std::vector<std::string> tokens;
    for (int i = 0; i < 50; ++i) {
        const auto token = a_.acquire("k");
        tokens.emplace_back(token.token());
        ASSERT_TRUE(a_.release(token));
    }
    std::ranges::sort(tokens);
    EXPECT_EQ(std::ranges::adjacent_find(tokens), tokens.end());
}

TEST_P(LockConformance, has_a_larger_fencing_token_in_every_tenure) {
    FencingToken last;
    for (int i = 0; i < 20; ++i) {
        auto& locks = i % 2 == 0 ? a_ : b_;
        auto guard = locks.lock("k", {.ttl = 10s, .fencing = true});
        const FencingToken token = guard.fencing_token();
        EXPECT_GT(token, last);
        EXPECT_EQ(guard.token().fencing_token(), token);
        EXPECT_TRUE(guard.release());
        EXPECT_EQ(guard.fencing_token(), token) << "which is what a late write needs";
        last = token;
    }
    const auto by_hand = a_.acquire("k", {.fencing = true});
    EXPECT_GT(by_hand.fencing_token(), last);
    EXPECT_FALSE(LockToken(by_hand.key(), by_hand.token()).fencing_token());
    EXPECT_TRUE(a_.release(by_hand));
    EXPECT_FALSE(a_.lock("k").fencing_token());
}

TEST_P(LockConformance, is_safe_from_a_forged_token) {
    const auto mine = a_.acquire("k", {.ttl = 10s});
    const LockToken forged{mine.key(), "forged"};
    LockToken known = forged;
    EXPECT_FALSE(b_.release(forged));
    EXPECT_FALSE(b_.refresh(known, 30s));
    EXPECT_EQ(stored("k"), mine.token());
    EXPECT_LE(pttl("k"), 10'000);
}

TEST_P(LockConformance, is_released_once) {
    const auto token = a_.acquire("k");
    EXPECT_TRUE(a_.release(token));
    EXPECT_FALSE(exists("k"));
    EXPECT_FALSE(a_.release(token));
}

TEST_P(LockConformance, can_be_released_by_any_client_that_knows_both_strings) {
    const auto token = a_.acquire("k");
    const std::string key{token.key()};
    const std::string secret{token.token()};
    EXPECT_TRUE(b_.release(LockToken{key, secret}));
    EXPECT_FALSE(exists("k"));
}

TEST_P(LockConformance, that_expired_leaves_the_next_owner_alone) {
    auto late = a_.acquire("k", {.ttl = 1s});
    world_->outlive("lock:k");
    const auto next = b_.acquire("k", {.ttl = 30s});
    EXPECT_FALSE(a_.release(late));
    EXPECT_FALSE(a_.refresh(late, 60s));
    EXPECT_EQ(stored("k"), next.token());
    EXPECT_LE(pttl("k"), 30'000);
}

// ---- refreshing ----

TEST_P(LockConformance, is_refreshed_to_the_given_time) {
    auto token = a_.acquire("k", {.ttl = 5s});
    const auto before = token.valid_until();
    EXPECT_TRUE(a_.refresh(token, 30s));
    EXPECT_GT(pttl("k"), 5'000);
    EXPECT_LE(pttl("k"), 30'000);
    EXPECT_GT(token.valid_until(), before);
}

TEST_P(LockConformance, is_never_shortened_by_a_refresh) {
    auto token = a_.acquire("k", {.ttl = 60s});
    const auto before = token.valid_until();
    EXPECT_TRUE(a_.refresh(token, 2s));
    EXPECT_GT(pttl("k"), 2'000);
    EXPECT_EQ(token.valid_until(), before);
}

TEST_P(LockConformance, does_not_pile_up_time_by_many_refreshes) {
    auto token = a_.acquire("k", {.ttl = 10s});
    for (int i = 0; i < 10; ++i) ASSERT_TRUE(a_.refresh(token, 10s));
    EXPECT_LE(pttl("k"), 10'000);
}

// lukas-krecan/ShedLock#6
TEST_P(LockConformance, stays_taken_for_its_least_hold_however_early_it_is_released) {
    const LockOptions options{.ttl = 2s, .hold_at_least = 60s};
    EXPECT_TRUE(a_.lock("guard", options).release());
    {
        const auto guard = a_.lock("scope", options);
    }
    auto token = a_.acquire("token", options);
    const LockToken copy = token;
    EXPECT_TRUE(a_.release(token));
    EXPECT_FALSE(a_.refresh(copy, 600s)) << "it is not a lease any more";
    EXPECT_FALSE(a_.release(copy));
    for (const char* key : {"guard", "scope", "token"}) {
        EXPECT_GT(pttl(key), 30'000) << key;
        EXPECT_LE(pttl(key), 60'000) << key;
        EXPECT_FALSE(b_.try_lock(key).was_free()) << key;
        EXPECT_FALSE(a_.try_lock(key).was_free()) << key;
    }
}

TEST_P(LockConformance, is_never_created_by_a_refresh) {
    auto token = a_.acquire("k", {.ttl = 1s});
    LockToken rebuilt{token.key(), token.token()};
    world_->outlive("lock:k");
    EXPECT_FALSE(a_.refresh(token, 30s));
    EXPECT_FALSE(a_.refresh(rebuilt, 30s));
    EXPECT_FALSE(exists("k"));
}

TEST_P(LockConformance, tells_a_rebuilt_token_its_validity) {
    const auto token = a_.acquire("k", {.ttl = 5s});
    LockToken rebuilt{token.key(), token.token()};
    EXPECT_TRUE(b_.refresh(rebuilt, 30s));
    EXPECT_GT(rebuilt.valid_until(), b_.now());
}

TEST_P(LockConformance, gets_its_expiry_back_where_somebody_took_it_away) {
    auto token = a_.acquire("k", {.ttl = 5s});
    world_->command({"PERSIST", "lock:k"});
    ASSERT_EQ(pttl("k"), -1);
    EXPECT_TRUE(a_.refresh(token, 5s));
    EXPECT_GT(pttl("k"), 0);
}

TEST_P(LockConformance, survives_that_the_server_forgets_its_scripts) {
    for (int i = 0; i < 10; ++i) {
        world_->forget_scripts();
        auto token = a_.acquire("k", {.ttl = 5s});
        world_->forget_scripts();
        ASSERT_TRUE(a_.refresh(token, 30s));
        world_->forget_scripts();
        ASSERT_TRUE(a_.release(token));
    }
    EXPECT_FALSE(exists("k"));
}

// ---- what is not a lock ----

TEST_P(LockConformance, never_touches_foreign_data_under_its_name) {
    world_->command({"RPUSH", "lock:list", "x"});
    world_->command({"HSET", "lock:hash", "f", "v"});
    world_->command({"SET", "lock:string", "data"});
    for (const char* key : {"list", "hash", "string"}) {
        LockToken stale{"lock:" + std::string{key}, "stale"};
        EXPECT_FALSE(a_.try_acquire(key)) << key;
        EXPECT_FALSE(a_.try_lock(key).was_free()) << key;
        EXPECT_FALSE(a_.release(stale)) << key;
        EXPECT_FALSE(a_.refresh(stale, 10s)) << key;
        EXPECT_TRUE(exists(key)) << key;
        EXPECT_EQ(pttl(key), -1) << key;
    }
    EXPECT_EQ(stored("string"), "data");
}

TEST_P(LockConformance, takes_any_bytes_for_a_key) {
    using namespace std::string_view_literals;
    for (const auto key : {"a b"sv, "100%"sv, "a\0b"sv, "a\0c"sv, "\r\n"sv, "\xff"sv, "{tag}:x"sv, "}{"sv}) {
        auto guard = a_.try_lock(key);
        ASSERT_TRUE(guard);
        EXPECT_FALSE(b_.try_lock(key).was_free());
        EXPECT_TRUE(guard->release());
    }
    const auto one = a_.acquire("a\0b"sv);
    EXPECT_TRUE(b_.try_acquire("a\0c"sv)) << "two keys that differ behind a NUL are two locks";
    const std::string long_key(1'000'000, 'k');
    auto guard = a_.lock(long_key);
    EXPECT_FALSE(b_.try_lock(long_key).was_free());
}

// ---- refusals and bad arguments ----

TEST_P(LockConformance, that_is_taken_throws_with_the_holders_remaining_time) {
    const auto held = a_.acquire("k", {.ttl = 10s});
    try {
        static_cast<void>(b_.acquire("k"));
        FAIL();
    } catch (const LockAcquisitionFailed& e) {
        EXPECT_EQ(e.code(), Errc::lock_held);
        EXPECT_GE(e.attempts(), 1U);
        ASSERT_TRUE(e.holder_ttl());
        EXPECT_GT(*e.holder_ttl(), 0ms);
        EXPECT_LE(*e.holder_ttl(), 10s);
        EXPECT_NE(std::string{e.what()}.find("lock:k"), std::string::npos);
        EXPECT_EQ(std::string{e.what()}.find(held.token()), std::string::npos);
    }
    EXPECT_THROW(static_cast<void>(b_.lock("k")), LockAcquisitionFailed);
}

TEST_P(LockConformance, reports_through_an_error_code_instead_of_throwing) {
    std::error_code error = make_error_code(Errc::unreachable);
    const auto held = a_.acquire("k", {.ttl = 10s}, error);
    ASSERT_TRUE(held);
    EXPECT_FALSE(error);
    EXPECT_FALSE(b_.acquire("k", {}, error));
    EXPECT_EQ(error, Errc::lock_held);
    EXPECT_FALSE(b_.lock("k", {}, error).was_free());
    EXPECT_EQ(error, Errc::lock_held);
    EXPECT_FALSE(b_.try_acquire("k", {}, error));
    EXPECT_FALSE(error);
    EXPECT_FALSE(b_.try_lock("k", {}, error).was_free());
    EXPECT_FALSE(error);
    LockToken token = *held;
    EXPECT_TRUE(a_.refresh(token, 20s, error));
    EXPECT_FALSE(error);
    EXPECT_TRUE(a_.release(token, error));
    EXPECT_FALSE(error);
    EXPECT_FALSE(a_.release(token, error));
    EXPECT_FALSE(error);
}

TEST_P(LockConformance, tries_once_when_the_wait_is_computed_from_a_deadline_that_has_passed) {
    EXPECT_TRUE(a_.lock("free", {.wait_timeout = -5ms}).held());
    // On all servers, which an acquire may not reach. A try that wins some of them is repeated.
    world_->command({"SET", "lock:k", "stranger", "EX", "600"});
    try {
        static_cast<void>(b_.lock("k", {.wait_timeout = std::chrono::hours::min()}));
        ADD_FAILURE() << "granted twice";
    } catch (const LockAcquisitionFailed& refusal) {
        EXPECT_EQ(refusal.attempts(), 1U);
    }
}

TEST_P(LockConformance, says_when_it_is_refused_by_its_own_guard) {
    const auto is_said_by = [](LockOperations& locks) {
        try {
            static_cast<void>(locks.lock("k"));
        } catch (const LockAcquisitionFailed& refusal) {
            return std::string_view{refusal.what()}.find("held by this process") != std::string_view::npos;
        }
        ADD_FAILURE() << "granted twice";
        return false;
    };
    auto first = a_.lock("k");
    EXPECT_TRUE(is_said_by(a_));
    EXPECT_FALSE(is_said_by(b_));
    ASSERT_TRUE(first.release());
    const auto other_key = a_.lock("other");
    const auto second = b_.lock("k", {.wait_timeout = 10s});
    EXPECT_FALSE(is_said_by(a_));
}

TEST_P(LockConformance, names_another_thread_as_a_cause_when_two_threads_contend) {
    const auto first = a_.lock("k");
    auto second = std::async(std::launch::async, [&] {
        return std::string{thrown_by<LockAcquisitionFailed>([&] { return a_.lock("k"); }).what()};
    });
    const std::string message = second.get();
    EXPECT_TRUE(mentions(message, "another thread")) << message;
    EXPECT_FALSE(mentions(message, "reentrant")) << message;
}

TEST_P(LockConformance, refuses_options_that_make_no_sense_before_anything_is_sent) {
    const std::vector<LockOptions> bad{
        {.ttl = 0ms},
        {.ttl = -5s},
        {.ttl = 999us},
        {.ttl = 2ms},
        {.ttl = 24h * 36526},
        {.ttl = std::chrono::hours::max()},
        {.retry_interval = 0ms},
        {.max_hold = -1s},
    };
    for (const auto& options : bad) {
        EXPECT_THROW(static_cast<void>(a_.try_acquire("k", options)), std::invalid_argument);
        EXPECT_THROW(static_cast<void>(a_.lock("k", options)), std::invalid_argument);
    }
    EXPECT_THROW(static_cast<void>(a_.try_lock("")), std::invalid_argument);
    EXPECT_FALSE(exists("k"));
}

TEST_P(LockConformance, is_not_harmed_by_a_refresh_that_makes_no_sense) {
    auto token = a_.acquire("k", {.ttl = 10s});
    for (const TimeSpan ttl : {TimeSpan{0ms}, TimeSpan{-5s}, TimeSpan{999us}, TimeSpan::max()}) {
        EXPECT_THROW(static_cast<void>(a_.refresh(token, ttl)), std::invalid_argument);
    }
    EXPECT_EQ(stored("k"), token.token());
    EXPECT_GT(pttl("k"), 5'000);
}

TEST_P(LockConformance, takes_times_of_any_unit) {
    const std::pair<TimeSpan, std::int64_t> cases[]{{250ms, 250},
                                                    {1500us + 4ms, 6},
                                                    {std::chrono::duration<double>{0.75}, 750},
                                                    {24h * 36500, 24LL * 36500 * 3'600'000}};
    for (const auto& [ttl, milliseconds] : cases) {
        const auto token = a_.acquire("k", {.ttl = ttl, .wait_timeout = 30s});
        // The short ones may be over by now; none may ever live longer than it was given.
        EXPECT_LE(pttl("k"), milliseconds);
        EXPECT_NE(pttl("k"), -1);
        static_cast<void>(a_.release(token));
    }
}

// ---- guards ----

TEST_P(LockConformance, is_released_at_the_end_of_the_scope) {
    {
        auto guard = a_.lock("k");
        EXPECT_TRUE(guard.held());
        EXPECT_GT(guard.remaining(), 0ns);
        EXPECT_EQ(guard.token().token(), stored("k"));
    }
    EXPECT_FALSE(exists("k"));
}

TEST_P(LockConformance, is_released_when_the_scope_is_left_by_an_exception_or_early) {
    const auto early = [&] {
        auto guard = a_.lock("k");
        return guard.held();
    };
    EXPECT_TRUE(early());
    EXPECT_FALSE(exists("k"));
    try {
        auto guard = a_.lock("k");
        throw std::runtime_error{"from the body"};
    } catch (const std::runtime_error& e) {
        EXPECT_STREQ(e.what(), "from the body");
    }
    EXPECT_FALSE(exists("k"));
}

TEST_P(LockConformance, goes_with_its_guard_when_that_is_moved) {
    std::optional<LockGuard> outer;
    {
        auto guard = a_.lock("k");
        outer.emplace(std::move(guard));
        EXPECT_FALSE(guard.held());         // NOLINT(bugprone-use-after-move): that is what is tested
        EXPECT_FALSE(guard.release());      // NOLINT(bugprone-use-after-move)
        EXPECT_EQ(guard.remaining(), 0ns);  // NOLINT(bugprone-use-after-move)
    }
    EXPECT_TRUE(outer->held());
    EXPECT_TRUE(exists("k"));
    outer.reset();
    EXPECT_FALSE(exists("k"));
}

TEST_P(LockConformance, is_released_when_another_is_assigned_over_it) {
    auto guard = a_.lock("one");
    guard = a_.lock("two");
    EXPECT_FALSE(exists("one"));
    EXPECT_TRUE(exists("two"));
    auto& self = guard;
    guard = std::move(self);
    EXPECT_TRUE(guard.held());
    EXPECT_TRUE(exists("two"));
}

TEST_P(LockConformance, says_in_release_whether_it_was_ours) {
    auto guard = a_.lock("k");
    EXPECT_TRUE(guard.release());
    EXPECT_FALSE(guard.held());
    EXPECT_FALSE(guard.release());
    auto lost = a_.lock("k");
    world_->command({"SET", "lock:k", "somebody else"});
    EXPECT_FALSE(lost.release());
    EXPECT_EQ(stored("k"), "somebody else");
}

TEST_P(LockConformance, may_outlive_the_client_it_came_from) {
    std::optional<LockGuard> guard;
    {
        auto locks = world_->locks();
        guard = locks->try_lock("k");
    }
    EXPECT_TRUE(guard->held());
    guard.reset();
    EXPECT_FALSE(exists("k"));
}

TEST_P(LockConformance, works_as_a_standard_mutex) {
    DistributedMutex mine{a_, "k", {.ttl = 5s, .fencing = true}};
    DistributedMutex theirs{b_, "k", {.ttl = 5s}};
    EXPECT_FALSE(mine.fencing_token());
    mine.lock();
    EXPECT_TRUE(mine.held());
    EXPECT_TRUE(mine.fencing_token());
    EXPECT_FALSE(theirs.try_lock());
    EXPECT_FALSE(theirs.try_lock_for(-1s));
    mine.unlock();
    EXPECT_FALSE(mine.held());
    EXPECT_TRUE(theirs.try_lock());
    theirs.unlock();
    EXPECT_FALSE(exists("k"));
}

}  // namespace
}  // namespace kunci::test
