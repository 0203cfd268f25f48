// Fencing tokens rise with every tenure, whatever happens to servers, counters and clocks; and where that cannot be had, there is
// no lock.
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"
#include "support/recording_observer.hpp"
#include "support/rounds.hpp"
#include "support/server_faults.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view counter = "fence:{lock:k}";
const auto enough_tenures = share_of_rounds<std::size_t>(10'000);

/// The tokens of a lock in the order in which it was held; each holder adds its own.
class Tenures {
  public:
    /// Leaves out a holder that was paused beyond its lease, because the next one may have come before it.
    void add(const LockToken& token) {
        const std::lock_guard lock{mutex_};
        if (SteadyClock::now() < token.valid_until()) tokens_.push_back(token.fencing_token());
    }
    [[nodiscard]] std::size_t count() const {
        const std::lock_guard lock{mutex_};
        return tokens_.size();
    }
    /// The first that is not larger than the one before it; empty if there is none.
    [[nodiscard]] std::string first_fall() const {
        const std::lock_guard lock{mutex_};
        const auto fall = std::ranges::adjacent_find(tokens_, std::greater_equal{});
        if (fall == tokens_.end()) return {};
        return std::to_string(fall->value()) + " is followed by " + std::to_string((fall + 1)->value());
    }

  private:
    mutable std::mutex mutex_;
    std::vector<FencingToken> tokens_;
};

/// Takes the lock again and again until there were so many tenures. Most are released, some are left to their TTL, and some
/// refresh it meanwhile.
void take_turns(LockOperations& locks, Tenures& tenures, std::size_t enough, TimeSpan ttl) {
    for (std::uint64_t i = 0; tenures.count() < enough; ++i) {
        std::error_code error;
        auto token = locks.acquire(
            "k", {.ttl = ttl, .wait_timeout = 10s, .retry_interval = 1ms, .fencing = true}, error);
        if (!token) continue;  // a server in trouble
        tenures.add(*token);
        if (i % 16 == 0) static_cast<void>(locks.refresh(*token, ttl, error));
        if (i % 512 != 7) static_cast<void>(locks.release(*token, error));
    }
}

TEST(Fencing, tokens_of_thousands_of_tenures_rise_on_one_server) {
    RedisServer server;
    Tenures tenures;
    std::vector<std::jthread> holders;
    for (int i = 0; i < 2; ++i) {
        holders.emplace_back([&] {
            auto locks = client(server);
            take_turns(locks, tenures, enough_tenures, 100ms);
        });
    }
    const auto are_done = [&](std::size_t count) {
        return [&tenures, count] { return tenures.count() >= count; };
    };
    ASSERT_TRUE(poll_until(are_done(enough_tenures / 2), 300s));
    server.command({"DEL", counter});
    holders.clear();
    EXPECT_EQ(tenures.first_fall(), "");
}

// A minority of the servers loses all of its data, the counters included, again and again.
TEST(Fencing, tokens_of_thousands_of_tenures_rise_on_a_quorum) {
    std::array<RedisServer, 3> servers;
    const auto new_client = [&servers] {
        std::vector<HiredisConnection> connections;
        for (const RedisServer& each : servers) {
            connections.emplace_back(each.url(), HiredisOptions{.min_uptime = 1s});
        }
        return Redlock{std::move(connections)};
    };
    let_pass(1s);
    Tenures tenures;
    std::vector<std::jthread> holders;
    for (int i = 0; i < 2; ++i) {
        holders.emplace_back([&] {
            auto locks = new_client();
            take_turns(locks, tenures, enough_tenures, 500ms);
        });
    }
    std::size_t restarts = 0;
    while (tenures.count() < enough_tenures) {
        servers[restarts++ % 3].restart();
        let_pass(2s);  // until it has a vote again: one more would be a majority
    }
    holders.clear();
    EXPECT_EQ(tenures.first_fall(), "");
}

TEST(Fencing, acquire_is_one_command_and_its_counter_outlives_the_lock_by_a_day) {
    const RedisServer server;
    auto locks = client(server);
    warm_up(locks);
    static_cast<void>(locks.acquire("other", {.fencing = true}));  // from now on the server knows the script
    Monitor monitor{server};
    const auto guard = locks.lock("k", {.ttl = 10s, .auto_refresh = false, .fencing = true});
    EXPECT_EQ(monitor.stop().size(), 1U);
    EXPECT_GE(server.command({"PTTL", counter}).integer(), (24h / 1ms));
    EXPECT_EQ(to_text(server.command({"GET", counter})), std::to_string(guard.fencing_token().value()));
}

TEST(Fencing, counter_outlives_the_lock_by_the_retention_of_its_client) {
    const RedisServer server;
    auto locks = client(server, {.operation_timeout = 10s, .fencing_retention = 1min});
    for (const bool shared : {false, true}) {
        server.command({"DEL", counter});
        const auto guard = locks.lock("k", {.ttl = 10s, .fencing = true, .shared = shared});
        const std::chrono::milliseconds life{server.command({"PTTL", counter}).integer()};
        EXPECT_LT(70s - life, slack);
        EXPECT_LE(life, 70s);
    }
}

TEST(Fencing, tokens_rise_though_the_counter_has_expired_without_retention) {
    const RedisServer server;
    auto locks = client(server, {.operation_timeout = 10s, .fencing_retention = 0s});
    const LockOptions options{.ttl = 50ms, .wait_timeout = 10s, .fencing = true};
    const FencingToken first = locks.acquire("k", options).fencing_token();
    ASSERT_TRUE(gone(server, counter, 50ms + slack));
    EXPECT_GT(locks.acquire("k", options).fencing_token(), first);
}

TEST(Fencing, refresh_leaves_the_number_as_it_is) {
    const RedisServer server;
    RecordingObserver observer;
    auto locks = client(server, {.observer = &observer});
    const auto guard = locks.lock("k", {.ttl = 900ms, .wait_timeout = 10s, .fencing = true});
    const FencingToken token = guard.fencing_token();
    ASSERT_TRUE(observer.await(Event::Kind::refreshed, 3)) << repeat_if_stalled(200ms);
    EXPECT_EQ(guard.fencing_token(), token);
    EXPECT_EQ(guard.token().fencing_token(), token);
    EXPECT_EQ(to_text(server.command({"GET", counter})), std::to_string(token.value()));
}

/// The token of a tenure that begins and ends now.
FencingToken next(LockOperations& locks) {
    auto guard = locks.lock("k", {.fencing = true});
    const FencingToken token = guard.fencing_token();
    EXPECT_TRUE(guard.release());
    return token;
}

TEST(Fencing, clock_that_is_set_back_does_no_harm_while_there_is_the_counter) {
    WallClock clock;
    const RedisServer server{{}, clock.environment()};
    auto locks = client(server);
    const FencingToken first = next(locks);
    clock.step(-1h);
    const FencingToken second = next(locks);
    EXPECT_EQ(second.value(), first.value() + 1);
    EXPECT_GT(server.command({"PTTL", counter}).integer(), 25h / 1ms) << "until the clock has caught up";
    clock.step(2h);
    EXPECT_GT(next(locks).value(), second.value() + 3'000'000'000);
}

TEST(Fencing, lost_counter_does_no_harm_unless_the_clock_is_set_back_as_well) {
    WallClock clock;
    RedisServer server{{}, clock.environment()};
    auto locks = client(server);
    const FencingToken first = next(locks);
    server.command({"FLUSHALL"});
    const FencingToken second = next(locks);
    EXPECT_GT(second, first);
    server.restart();  // without its data
    const FencingToken third = next(locks);
    EXPECT_GT(third, second);
    server.command({"FLUSHALL"});
    clock.step(-1h);
    EXPECT_LT(next(locks), third) << "as the reference says";
}

TEST(Fencing, counters_lost_by_a_majority_do_no_harm_after_a_second_unless_the_clocks_are_set_back) {
    WallClock clock;
    const std::array<RedisServer, 3> servers{RedisServer{{}, clock.environment()},
                                             RedisServer{{}, clock.environment()},
                                             RedisServer{{}, clock.environment()}};
    const auto lose_all = [&servers] {
        for (const RedisServer& each : servers) each.command({"FLUSHALL"});
    };
    Redlock<HiredisConnection> locks{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    const FencingToken first = next(locks);
    lose_all();
    let_pass(1s);
    const FencingToken second = next(locks);
    EXPECT_GT(second, first);
    lose_all();
    clock.step(-1h);
    EXPECT_LT(next(locks), second) << "as the reference says";
}

TEST(Fencing, bad_counter_gives_no_lock_and_is_left_as_it_is) {
    const RedisServer server;
    auto locks = client(server);
    const std::array<std::vector<std::string>, 5> bad{{{"RPUSH", std::string{counter}, "1"},
                                                       {"SET", std::string{counter}, "many"},
                                                       {"SET", std::string{counter}, "1.7e15"},
                                                       {"SET", std::string{counter}, "-1"},
                                                       {"SET", std::string{counter}, "9007199254740991"}}};
    for (const auto& command : bad) {
        server.command({"DEL", counter});
        server.command(command);
        const std::string before = to_text(server.command({"DUMP", counter}));
        std::error_code error;
        EXPECT_FALSE(locks.lock("k", {.wait_timeout = 10s, .fencing = true}, error).was_free())
            << command.back();
        EXPECT_EQ(error, make_error_code(Errc::misconfigured));
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
        EXPECT_EQ(to_text(server.command({"DUMP", counter})), before);
    }
    try {
        static_cast<void>(locks.lock("k", {.fencing = true}));
        ADD_FAILURE() << "it was granted";
    } catch (const ServerError& error) {
        EXPECT_NE(std::string_view{error.what()}.find("fencing token"), std::string_view::npos)
            << error.what();
    }
}

// redis/redis#8623
TEST(Fencing, server_that_takes_no_writes_gives_neither_a_lock_nor_a_number) {
    const RedisServer server;
    auto locks = client(server);
    const auto is_refused_with = [&](Errc code) {
        std::error_code error;
        EXPECT_FALSE(locks.lock("k", {.fencing = true}, error).was_free());
        EXPECT_EQ(error, make_error_code(code)) << error.message();
        EXPECT_EQ(server.cli({"EXISTS", "lock:k", std::string{counter}}), "0");
    };
    {
        const OutOfMemory oom{server};
        is_refused_with(Errc::out_of_memory);
    }
    {
        const Demoted replica{server};
        is_refused_with(Errc::read_only);
    }
    EXPECT_TRUE(locks.lock("k", {.fencing = true}).fencing_token());
}

TEST(Fencing, user_needs_the_rights_that_the_readme_names) {
    const RedisServer server;
    std::vector<std::string> rules{"on",   ">pw",   "~lock:*",  "+set",  "+get",
                                   "+del", "+pttl", "+pexpire", "+eval", "+evalsha"};
    const auto try_as_user = [&](bool fencing) {
        const AclUser user{server, "app", rules};
        auto locks = client(scheme() + "app:pw@127.0.0.1:" + std::to_string(server.port()));
        std::error_code error;
        const auto guard = locks.lock("k", {.fencing = fencing}, error);
        return error;
    };
    EXPECT_FALSE(try_as_user(false));
    EXPECT_EQ(try_as_user(true), make_error_code(Errc::acl_denied));
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
    rules.insert(rules.end(), {"~fence*", "+time"});
    EXPECT_FALSE(try_as_user(true));
}

TEST(Fencing, counter_is_in_the_slot_of_its_lock_whatever_braces_the_key_has) {
    const Cluster cluster;
    for (const std::string key : {"a", "{user:7}:cart", "{}x", "{", "}", "a}b", "}{", "{}{a}", "a{b{c}d}"}) {
        const auto grants = [&](const RedisServer& server) {
            std::error_code error;
            const auto guard = client(server).lock(key, {.fencing = true}, error);
            EXPECT_TRUE(guard || error == Errc::wrong_node) << key << ": " << error.message();
            return guard && guard->fencing_token();
        };
        EXPECT_NE(grants(cluster.first()), grants(cluster.second())) << key;
    }
}

}  // namespace
}  // namespace kunci::test
