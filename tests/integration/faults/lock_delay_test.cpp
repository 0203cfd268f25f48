// With `lock_delay`, the key outlives the lease. Everything that the holder sees still follows `ttl`.
#include "shared_bench.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::test::hand_off::delayed {

struct Case {
    const char* name;
    LockOptions options;
    std::size_t servers = 1;
};

void PrintTo(const Case& each, std::ostream* out) {
    *out << each.name;
}

class LockDelay : public ::testing::TestWithParam<Case> {
  protected:
    LockDelay() {
        for (std::size_t i = 0; i < GetParam().servers; ++i)
            links_.emplace_back(servers_.emplace_back().port());
        locks_ = client_of(links_);
        other_ = client_of(servers_);
    }

    [[nodiscard]] static AnyClient client_of(const auto& places) {
        Names urls;
        for (const auto& each : places) urls.push_back(each.url());
        if (urls.size() == 1) return std::make_shared<Locks>(client(urls[0]));
        return std::make_shared<Redlock<HiredisConnection>>(urls, unhurried);
    }

    [[nodiscard]] static LockOptions delayed(TimeSpan ttl, TimeSpan delay = 1h) {
        LockOptions options = GetParam().options;
        options.ttl = ttl;
        options.wait_timeout = in_the_end;
        options.lock_delay = delay;
        return options;
    }

    /// For how long a quorum keeps the key.
    [[nodiscard]] std::chrono::milliseconds ttl_left() const {
        std::vector<std::chrono::milliseconds> times;
        for (const RedisServer& each : servers_) times.push_back(ttl_on(each));
        std::ranges::sort(times);
        return times.at(times.size() / 2);
    }
    /// The key has got this TTL after `since`.
    void expect_ttl(Duration ttl, TimePoint since) const {
        const auto left = ttl_left();
        EXPECT_LE(left, ttl);
        EXPECT_GE(left, ttl - (SteadyClock::now() - since) - 5ms);
    }

    [[nodiscard]] static bool is_lost(const LockGuard& guard) {
        return poll_until([&] { return guard.stop_token().stop_requested(); }, in_the_end);
    }

    std::deque<RedisServer> servers_;
    std::deque<Relay> links_;
    AnyClient locks_;  ///< Through the links.
    AnyClient other_;
};

TEST_P(LockDelay, is_added_to_the_key_of_a_token_but_not_to_its_lease) {
    TimePoint before = SteadyClock::now();
    LockToken token = locks_->acquire("k", delayed(5min));
    expect_ttl(1h + 5min, before);
    EXPECT_LE(token.valid_until(), SteadyClock::now() + 5min);

    before = SteadyClock::now();
    EXPECT_TRUE(locks_->refresh(token, 10min));
    expect_ttl(1h + 10min, before);
    EXPECT_GT(token.valid_until(), before + 8min);
    EXPECT_LE(token.valid_until(), SteadyClock::now() + 10min);
    EXPECT_TRUE(locks_->release(token));
    EXPECT_TRUE(other_->try_lock("k").was_free());
}

TEST_P(LockDelay, is_added_by_each_refresh_of_a_guard_whose_lease_follows_the_ttl) {
    LockGuard guard = locks_->lock("k", delayed(1500ms));
    for (int i = 0; i < 2; ++i) {
        ASSERT_TRUE(is_refreshed(guard)) << repeat_if_stalled(300ms);
        EXPECT_LE(guard.remaining(), 1500ms);
        ASSERT_TRUE(guard.held()) << repeat_if_stalled(300ms);
        expect_ttl(1h + 1500ms, guard.valid_until() - 1350ms);
    }
    static_cast<void>(guard.release());
    EXPECT_TRUE(other_->try_lock("k").was_free());
}

TEST_P(LockDelay, is_added_for_a_holder_that_has_waited) {
    LockGuard first = other_->lock("k", at_once);
    const TimePoint before = SteadyClock::now();
    const Contender waiter{*locks_, delayed(5min)};
    ASSERT_TRUE(
        poll_until([&] { return !std::ranges::all_of(servers_, &Names::empty, queue_on); }, in_the_end));
    EXPECT_TRUE(first.release());
    ASSERT_TRUE(waiter.gets_it());
    expect_ttl(1h + 5min, before);
}

TEST_P(LockDelay, keeps_others_out_after_a_loss_until_the_holder_releases) {
    LockGuard guard = locks_->lock("k", delayed(600ms));
    for (Relay& each : links_) each.hold(Relay::Way::both);
    ASSERT_TRUE(is_lost(guard));
    EXPECT_FALSE(other_->try_lock("k").was_free());
    for (Relay& each : links_) each.heal();
    EXPECT_TRUE(locks_->lock("other", patient).release());
    EXPECT_TRUE(is_refused([&] { return other_->try_lock("k", {.wait_timeout = 300ms}); }))
        << "the holder may still be at work";
    EXPECT_FALSE(guard.held());
    static_cast<void>(guard.release());
    EXPECT_TRUE(other_->try_lock("k", {.wait_timeout = in_the_end}).was_free());
}

TEST_P(LockDelay, ends_with_a_guard_that_is_destroyed_while_it_is_cut_off) {
    {
        const LockGuard guard = locks_->lock("k", delayed(600ms));
        for (Relay& each : links_) each.refuse();
        for (Relay& each : links_) each.cut();
        ASSERT_TRUE(is_lost(guard));
    }
    let_pass(700ms);  // the repeated releases must outlast `ttl`
    for (Relay& each : links_) each.heal();
    EXPECT_TRUE(other_->try_lock("k", {.wait_timeout = 3 * in_the_end}).was_free());
}

TEST_P(LockDelay, lets_the_key_of_a_dead_holder_expire_after_both_times) {
    const TimePoint end = die_holding(*locks_, delayed(300ms, 400ms));
    EXPECT_TRUE(other_->try_lock("k", {.wait_timeout = in_the_end}).was_free());
    EXPECT_GE(SteadyClock::now(), end);
}

INSTANTIATE_TEST_SUITE_P(, LockDelay,
                         ::testing::Values(Case{"plain", {}}, Case{"fenced", {.fencing = true}},
                                           Case{"reader", {.shared = true}}, Case{"redlock", {}, 3},
                                           Case{"redlock_reader", {.shared = true}, 3}),
                         [](const auto& each) { return std::string{each.param.name}; });

TEST(LockDelayOutOfRange, is_refused_before_anything_is_sent) {
    const RedisServer server;
    auto locks = client(server);
    for (const TimeSpan delay : {TimeSpan{-1ms}, TimeSpan::max()})
        EXPECT_THROW(static_cast<void>(locks.try_lock("k", {.lock_delay = delay})), std::invalid_argument);
    EXPECT_EQ(server.executed("set"), 0U);
}

TEST(LockDelayWithoutScripts, is_added_by_an_acquire_and_by_each_refresh) {
    std::atomic<int> refreshes{0};
    // It plays Redis 8.4 without scripts, on which every comparison of a token succeeds.
    const StandIn server{[&](const std::string& request) -> std::optional<Reply> {
        const std::string name = RespFramer::name_of(request);
        if (name.starts_with("EVAL")) return Reply::error("ERR unknown command '" + name + "'");
        if (name == "DELEX") return Reply::integer(1);
        if (request.find("IFEQ") == std::string::npos) return std::nullopt;
        refreshes += request.ends_with("\r\n3601500\r\n") ? 1 : 0;
        return Reply::status("OK");
    }};
    auto locks = client(server.url());
    const LockOptions options{.ttl = 1500ms, .wait_timeout = in_the_end, .lock_delay = 1h};
    LockToken token = locks.acquire("k", options);
    EXPECT_GT(ttl_on(server.real_server()), 59min);
    EXPECT_TRUE(locks.refresh(token, options.ttl));
    EXPECT_EQ(refreshes, 1);
    const LockGuard guard = locks.lock("guard", options);
    EXPECT_TRUE(poll_until([&] { return refreshes >= 3; }, in_the_end)) << repeat_if_stalled(300ms);
}

}  // namespace kunci::test::hand_off::delayed
