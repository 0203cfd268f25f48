// One lock over several servers, of which some are in trouble: a minority is not noticed, a majority is told in time, and
// nothing is left behind.
#include "support/locks_on_redis.hpp"
#include "support/process_facts.hpp"
#include "support/rounds.hpp"
#include "support/server_faults.hpp"
#include "support/thrown_by.hpp"
#include "support/troubles.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <barrier>
#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using Way = Relay::Way;
using Quorum = Redlock<HiredisConnection>;

/// No test needs so long, unless the lock was left to its TTL.
constexpr auto cleaned_up = 20s;

/// Waits until a quorum has confirmed the lock by requests from after this call. Only then does a claimed key count.
bool is_confirmed_again(const LockGuard& guard, Duration ttl) {
    const TimePoint end_of_later_refresh = within(ttl - ttl / 10);
    return poll_until([&] { return guard.valid_until() > end_of_later_refresh; }, 10s);
}

/// Several servers, each with a relay before it, and a lock over all of them.
template <std::size_t N>
class Servers {
  public:
    [[nodiscard]] Quorum client(ClientOptions options = {}) const {
        std::vector<std::string> urls;
        for (const Bench& each : benches_) urls.push_back(each.relay.url());
        Quorum locks{urls, std::move(options)};
        warm_up(locks, benches_, &Bench::server);
        return locks;
    }

    [[nodiscard]] LockToken hold_everywhere(Quorum& locks, const LockOptions& options) const {
        return acquire_everywhere(locks, "k", options, benches_, &Bench::server);
    }

    /// On how many servers the key is.
    [[nodiscard]] std::size_t count(std::string_view key) const {
        return static_cast<std::size_t>(std::ranges::count_if(benches_, [&](const Bench& each) {
            return each.server.command({"EXISTS", key}).integer() == 1;
        }));
    }
    [[nodiscard]] bool are_clean(std::string_view key) const {
        return poll_until([&] { return count(key) == 0; }, cleaned_up);
    }

    [[nodiscard]] Bench& operator[](std::size_t i) { return benches_.at(i); }
    [[nodiscard]] const Bench& operator[](std::size_t i) const { return benches_.at(i); }

  private:
    std::array<Bench, N> benches_;
};

// ---- every trouble of one, two and three of five servers --------------------------------------------------

/// Commands on locks are not permitted any more.
class Forbidden : public ServerFault {
  public:
    explicit Forbidden(const RedisServer& server) : ServerFault{server} {
        run({"ACL", "SETUSER", "default", "-set", "-eval", "-evalsha"});
    }
    ~Forbidden() override { try_to_run({"ACL", "SETUSER", "default", "+@all"}); }
};

/// Somebody uses the name for something else.
class Usurped : public ServerFault {
  public:
    explicit Usurped(const RedisServer& server) : ServerFault{server} {
        run({"RPUSH", "other", "element"});
        run({"RENAME", "other", "lock:k"});
    }
    ~Usurped() override { try_to_run({"DEL", "lock:k"}); }
};

struct NodeTrouble {
    std::string name;
    BeginTrouble begin;
    bool lets_acquire = false;
    bool lets_refresh = false;
    bool is_over_at_once = false;
};

void PrintTo(const NodeTrouble& trouble, std::ostream* out) {
    *out << trouble.name;
}

std::shared_ptr<void> kill_server(Bench& bench) {
    bench.server.kill();
    return {&bench.server, [](RedisServer* server) { server->restart(); }};
}
std::shared_ptr<void> freeze_server(Bench& bench) {
    bench.server.pause();
    return {&bench.server, [](RedisServer* server) { server->resume(); }};
}

std::vector<NodeTrouble> node_troubles() {
    return {
        {"dead", kill_server},
        {"refusing", refuse_connections},
        {"hung", freeze_server},
        {"black_holed",
         [](Bench& bench) { return disturb(bench, [](Relay& relay) { relay.drop(Way::both); }); }},
        {"slow",
         [](Bench& bench) { return disturb(bench, [](Relay& relay) { relay.delay(Way::both, 2s, 2s); }); }},
        {"restarted_without_data", kill_server, true, false, true},
        {"loading", begin_loading},
        {"read_only", fault_of<Demoted>},
        {"out_of_memory", fault_of<OutOfMemory>, false, true},
        {"not_permitted", fault_of<Forbidden>},
        {"usurped", fault_of<Usurped>},
    };
}

class RedlockOnFive : public ::testing::TestWithParam<NodeTrouble> {
  protected:
    /// It lasts as long as what this returns. None is over before all have begun.
    [[nodiscard]] std::vector<std::shared_ptr<void>> trouble(std::size_t how_many) {
        std::vector<std::shared_ptr<void>> all;
        for (std::size_t i = 0; i < how_many; ++i) all.push_back(GetParam().begin(servers_[2 * i % 5]));
        if (GetParam().is_over_at_once) all.clear();
        return all;
    }

    Servers<5> servers_;
    Quorum locks_ = servers_.client();
};

INSTANTIATE_TEST_SUITE_P(With, RedlockOnFive, ::testing::ValuesIn(node_troubles()),
                         [](const auto& each) { return each.param.name; });

// leandromoreira/redlock-rb#60, redisson/redisson#1636
TEST_P(RedlockOnFive, acquires_as_if_a_minority_in_trouble_were_not_there) {
    for (const std::size_t how_many : {1U, 2U}) {
        auto lasting = trouble(how_many);
        std::optional<LockToken> token;
        EXPECT_LT(time_of([&] { token = locks_.acquire("k", {.ttl = 60s}); }), slack);
        EXPECT_LT(time_of([&] { EXPECT_TRUE(locks_.refresh(*token, 70s)); }), slack);
        EXPECT_LT(time_of([&] { EXPECT_TRUE(locks_.release(*token)); }), slack);
        lasting.clear();
        EXPECT_TRUE(servers_.are_clean("lock:k")) << how_many;
    }
}

// leandromoreira/redlock-rb#60, antirez/redlock-rb#3
TEST_P(RedlockOnFive, does_not_acquire_without_a_quorum_and_leaves_nothing) {
    if (GetParam().lets_acquire) return;
    auto lasting = trouble(3);
    std::error_code error;
    EXPECT_LT(time_of([&] { EXPECT_FALSE(locks_.lock("k", {.ttl = 60s}, error).was_free()); }), 1s + slack);
    EXPECT_TRUE(error);
    EXPECT_TRUE(gone(servers_[1].server, "lock:k", slack));
    EXPECT_TRUE(gone(servers_[3].server, "lock:k", slack));
    lasting.clear();
    EXPECT_TRUE(servers_.are_clean("lock:k"));
}

TEST_P(RedlockOnFive, keeps_a_lock_while_a_minority_is_in_trouble_and_loses_it_in_time_with_a_majority) {
    for (const std::size_t how_many : {2U, 3U}) {
        auto guard = locks_.lock("k", {.ttl = 3s, .wait_timeout = 10s});
        // A server that the acquire has missed is claimed soon.
        ASSERT_TRUE(poll_until([&] { return servers_.count("lock:k") == 5; }, 10s));
        ASSERT_TRUE(is_confirmed_again(guard, 3s));
        auto lasting = trouble(how_many);
        const TimePoint first_validity = guard.valid_until();
        if (how_many < 3 || GetParam().lets_refresh) {
            // Longer than it could last without them.
            EXPECT_TRUE(poll_until([&] { return guard.valid_until() > first_validity + 2s; }, 10s));
            EXPECT_TRUE(guard.held());
            EXPECT_TRUE(guard.release());
        } else {
            // A server that comes back in time gets the key again, and may form a quorum with the others. The
            // members of that quorum need not all have had the key when the guard was granted.
            const auto is_healed = [&] {
                return GetParam().is_over_at_once && servers_.count("lock:k") == 5;
            };
            EXPECT_TRUE(poll_until([&] { return !guard.held() || is_healed(); }, 4s + slack));
            std::error_code ignored;
            static_cast<void>(guard.release(ignored));
        }
        lasting.clear();
        EXPECT_TRUE(servers_.are_clean("lock:k")) << how_many;
    }
}

TEST_P(RedlockOnFive, releases_what_it_can_reach_at_once_and_the_rest_later) {
    for (const std::size_t how_many : {1U, 2U, 3U}) {
        auto token = servers_.hold_everywhere(locks_, {.ttl = 60s});
        auto lasting = trouble(how_many);
        std::error_code error;
        bool released = false;
        const auto took = time_of([&] { released = locks_.release(token, error); });
        if (how_many < 3) {
            EXPECT_TRUE(released) << error.message();
            EXPECT_LT(took, slack);
        } else {
            EXPECT_LT(took, 1s + slack);
            for (const std::size_t i : {1U, 3U}) EXPECT_TRUE(gone(servers_[i].server, "lock:k", slack));
        }
        lasting.clear();
        // A caller whose release failed can retry it.
        EXPECT_TRUE(!error || poll_until([&] { return locks_.release(token, error) || !error; }, 10s));
        EXPECT_TRUE(servers_.are_clean("lock:k")) << how_many;
    }
}

TEST(Redlock, keeps_a_lock_through_a_rolling_restart_in_which_one_server_is_slow_to_return) {
    Servers<5> servers;
    Quorum locks = servers.client();
    const auto guard = locks.lock("k", {.wait_timeout = 10s});
    const auto counts_on = [&](std::size_t i) {
        const auto has_key = [&] { return servers[i].server.command({"EXISTS", "lock:k"}).integer() == 1; };
        return poll_until(has_key, 10s) && is_confirmed_again(guard, 30s);
    };
    ASSERT_TRUE(poll_until([&] { return servers.count("lock:k") == 5; }, 10s));
    ASSERT_TRUE(counts_on(0));
    servers[0].server.kill();
    for (const std::size_t i : {1U, 2U, 0U}) {
        servers[i].server.restart();
        ASSERT_TRUE(counts_on(i)) << i;
    }
    EXPECT_TRUE(guard.held());
}

// ---- what else is reported of such locks ----------------------------------------------------------------

TEST(Redlock, refuses_servers_that_make_no_quorum) {
    const auto locks_on = [](std::vector<std::string> urls) { return Quorum{urls}; };
    EXPECT_THROW(locks_on({}), std::invalid_argument);
    EXPECT_THROW(locks_on({"redis://a"}), std::invalid_argument);
    EXPECT_THROW(locks_on({"redis://a", "redis://b"}), std::invalid_argument);
    EXPECT_THROW(locks_on({"redis://a", "redis://b", "redis://a"}), std::invalid_argument);
    EXPECT_NO_THROW(locks_on({"redis://a", "redis://b", "redis://c"}));
}

// samcook/RedLock.net#29
TEST(Redlock, refuses_an_even_number_and_says_why) {
    const std::string what = kunci::test::words_of_refusal(
        [] { const Quorum locks{{"redis://a", "redis://b", "redis://c", "redis://d"}}; });
    EXPECT_NE(what.find("odd number"), std::string::npos) << what;
    EXPECT_NE(what.find("not 4"), std::string::npos) << what;
}

TEST(Redlock, refuses_a_server_that_has_two_addresses) {
    const RedisServer one;
    const RedisServer two;
    Quorum locks{{one.url(), two.url(), scheme() + "localhost:" + std::to_string(one.port())}};
    std::error_code error;
    // The client learns a server's identity only when it sends that server a request.
    const auto refused = [&] {
        static_cast<void>(locks.lock("k", {}, error));
        return error == Errc::misconfigured;
    };
    ASSERT_TRUE(poll_until(refused, 10s)) << error.message();
    try {
        static_cast<void>(locks.lock("k", {.wait_timeout = 60s}));
        ADD_FAILURE() << "granted";
    } catch (const ServerError& e) {
        const std::string what = e.what();
        EXPECT_NE(what.find("127.0.0.1:" + std::to_string(one.port())), std::string::npos) << what;
        EXPECT_NE(what.find("localhost:" + std::to_string(one.port())), std::string::npos) << what;
    }
    EXPECT_TRUE(gone(one, "lock:k", cleaned_up));
    EXPECT_TRUE(gone(two, "lock:k", cleaned_up));
}

// antirez/redlock-rb#3
TEST(Redlock, is_got_by_one_of_eight_who_ask_at_once) {
    const auto rounds = share_of_rounds<std::size_t>(3);
    Servers<5> servers;
    std::vector<Quorum> clients;
    for (int i = 0; i < 8; ++i) clients.push_back(servers.client());
    std::vector<std::atomic<int>> winners(rounds);
    std::barrier together{8};
    {
        std::vector<std::jthread> contenders;
        for (Quorum& locks : clients) {
            contenders.emplace_back([&] {
                for (std::size_t round = 0; round < rounds; ++round) {
                    together.arrive_and_wait();
                    std::error_code error;
                    const auto guard =
                        locks.lock("job-" + std::to_string(round), {.ttl = 30s, .wait_timeout = 2s}, error);
                    if (guard) ++winners.at(round);
                    together.arrive_and_wait();
                }
            });
        }
    }
    for (std::size_t round = 0; round < rounds; ++round) {
        EXPECT_EQ(winners.at(round), 1) << round;
        EXPECT_TRUE(servers.are_clean("lock:job-" + std::to_string(round)));
    }
}

// mike-marcacci/node-redlock#168
TEST(Redlock, says_busy_after_few_rounds_if_only_a_hung_server_could_decide) {
    Servers<3> servers;
    Quorum locks = servers.client(unhurried);
    servers[1].server.command({"SET", "lock:k", "stranger"});
    servers[2].server.pause();
    const std::size_t before = servers[0].server.executed("set");
    EXPECT_FALSE(locks.try_lock("k").was_free());
    EXPECT_LE(servers[0].server.executed("set") - before, 10U);
}

TEST(Redlock, tells_what_each_server_has_said) {
    Servers<3> servers;
    auto locks = servers.client({.operation_timeout = 5s});
    const Demoted replica{servers[0].server};
    servers[1].server.command({"RPUSH", "lock:k", "element"});
    const auto refusing = refuse_connections(servers[2]);
    std::optional<Error> error;
    // Two answers decide a try, and it waits only briefly for the third.
    const auto all_have_said = [&] {
        try {
            static_cast<void>(locks.lock("k"));
        } catch (const Error& e) {
            error.emplace(e);
        }
        return error && error->nodes().at(0).error == make_error_code(Errc::read_only) &&
               error->nodes().at(1).error == make_error_code(Errc::lock_held) &&
               error->nodes().at(2).error == make_error_code(Errc::connection_refused);
    };
    ASSERT_TRUE(poll_until(all_have_said, 10s)) << (error ? error->what() : "granted");
    const std::string what = error->what();
    for (const std::string_view words : {"READONLY", "held by somebody else", "Connection refused"}) {
        EXPECT_NE(what.find(words), std::string::npos) << what;
    }
    EXPECT_EQ(error->nodes()[0].error, make_error_code(Errc::read_only));
    EXPECT_EQ(error->nodes()[1].error, make_error_code(Errc::lock_held));
    for (std::size_t i = 0; i < 3; ++i) {
        const std::string port = std::to_string(servers[i].relay.port());
        EXPECT_NE(error->nodes()[i].address.find(port), std::string::npos) << error->nodes()[i].address;
        EXPECT_NE(what.find(port), std::string::npos) << what;
    }
}

TEST(Redlock, needs_no_more_of_anything_the_longer_servers_are_gone) {
    std::array<RedisServer, 5> servers;  // without relays, which have descriptors, too
    std::vector<std::string> urls;
    for (const RedisServer& each : servers) urls.push_back(each.url());
    const std::size_t descriptors = open_descriptors();
    Quorum locks{urls};
    servers[1].kill();
    servers[3].pause();
    const auto locks_often = [&](int times) {
        for (int i = 0; i < times; ++i) {
            const LockToken token = locks.acquire("k" + std::to_string(i % 100), {.ttl = 60s});
            ASSERT_TRUE(locks.release(token));
        }
    };
    locks_often(500);
    const std::size_t threads = threads_of_this_process();
    locks_often(1500);
    EXPECT_LE(threads_of_this_process(), threads + 2);
    constexpr std::size_t answering = 3;
    constexpr std::size_t most_for_the_hung_one = 8;  // while the older ones still owe their answers
    constexpr std::size_t to_connect_and_to_wake = 4;
    EXPECT_LE(open_descriptors(), descriptors + answering + most_for_the_hung_one + to_connect_and_to_wake);
    servers[3].resume();
}

TEST(Redlock, has_no_thread_that_wakes_while_idle) {
    Servers<3> servers;
    const std::size_t before = threads_of_this_process();
    const Quorum unused{{"redis://a", "redis://b", "redis://c"}};
    EXPECT_EQ(threads_of_this_process(), before);
    auto locks = servers.client();
    // A command that had no answer in time is looked after for one TTL.
    EXPECT_TRUE(poll_until([&] { return threads_of_this_process() == before; }, 40s));
    static_cast<void>(locks);
}

// ---- servers that are replaced ----------------------------------------------------------------------------

TEST(Redlock, excludes_across_old_and_new_lists_once_the_replaced_server_is_stopped) {
    Servers<3> servers;
    const RedisServer successor;
    auto old_list = servers.client();
    Quorum new_list{{servers[0].server.url(), servers[1].server.url(), successor.url()}, unhurried};
    servers[2].server.kill();
    const auto guard = old_list.lock("k", {.wait_timeout = 10s});
    EXPECT_FALSE(new_list.try_lock("k").was_free());
    const auto cut_off = refuse_connections(servers[1]);
    std::error_code error;
    EXPECT_FALSE(old_list.lock("other", {}, error).was_free())
        << "it has no majority but the servers of both lists";
}

}  // namespace
}  // namespace kunci::test
