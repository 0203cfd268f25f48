// `kunci run` between two refreshes, and on a server whose settings can cost it the lock.
#include "diagnosis.hpp"
#include "fixtures.hpp"
#include "program.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>
#include <signal.h>

#include <chrono>
#include <cstddef>
#include <string>

namespace kunci::test::heartbeat {

using namespace std::chrono_literals;

/// Starts a job for `key` that does not end by itself.
[[nodiscard]] Program start(const std::string& urls, const std::string& key, const Arguments& options = {}) {
    return Program{run_arguments(key, with_limits(options), endless_job), {.url = urls}};
}

/// Waits until `server` has executed so many refreshes. Nothing else that `kunci run` sends has a PEXPIRE.
[[nodiscard]] bool has_refreshed(const RedisServer& server, std::size_t times) {
    return poll_until([&] { return server.executed("pexpire") >= times; }, 30s);
}

/// The next job tells whether the process of the first is still there.
void expect_no_overlap_after_break(const std::string& urls, const Arguments& options) {
    Program first{run_arguments("k", with_limits(options), {"sh", "-c", "echo process $$; exec sleep 600"}),
                  {.url = urls}};
    const std::string process = first.line("process ");
    Program next{run_arguments("k", with_limits({"--wait-timeout", "1m"}),
                               {"sh", "-c", "kill -0 $0 2>/dev/null && echo beside || echo alone", process}),
                 {.url = urls}};
    EXPECT_EQ(kunci_on(urls, {"break", "k", "--yes", "--notice=1.5s"}).exit_code, 0);
    EXPECT_EQ(next.exit_code(), 0) << next.err();
    EXPECT_EQ(next.out(), "alone\n") << repeat_if_stalled(200ms);
    EXPECT_EQ(first.exit_code(), 74);
}

TEST(Heartbeat, ends_a_job_before_a_break_lets_the_next_one_in) {
    const RedisServer server;
    expect_no_overlap_after_break(server.url(), {});
}

TEST(Heartbeat, ends_a_reader_before_a_break_lets_a_writer_in) {
    const RedisServer server;
    expect_no_overlap_after_break(server.url(), {"--shared"});
}

TEST(Heartbeat, ends_a_job_on_several_servers_before_a_break_lets_the_next_one_in) {
    const ThreeServers servers;
    expect_no_overlap_after_break(servers.urls(), {});
}

TEST(Heartbeat, can_be_switched_off) {
    const RedisServer thrifty;
    const RedisServer usual;
    const Program without = start(thrifty.url(), "k", {"--no-heartbeat", "--warn-after", "unlimited"});
    static_cast<void>(without.line("running"));
    const auto scripts = [&] { return thrifty.executed("eval") + thrifty.executed("evalsha"); };
    const std::size_t before = scripts();
    const Program with = start(usual.url(), "k");
    ASSERT_TRUE(has_refreshed(usual, 2));
    EXPECT_EQ(scripts(), before) << repeat_if_stalled(3s);
}

TEST(Heartbeat, gives_the_job_more_time_when_the_server_falls_silent) {
    RedisServer server;
    const TimePoint begun = SteadyClock::now();
    // The first refresh is due after 2 s. Without a heartbeat after 1 s, the job would have until 2.4 s.
    Program program = start(server.url(), "k", {"--ttl", "6s", "--grace", "3s"});
    ASSERT_TRUE(has_refreshed(server, 1));
    server.pause();
    EXPECT_TRUE(poll_until([&] { return contains(program.err(), "being ended"); }, 30s));
    EXPECT_GT(SteadyClock::now() - begun, 2900ms) << repeat_if_stalled(500ms);
    server.resume();
    EXPECT_EQ(program.exit_code(), 74);
}

TEST(Heartbeat, that_is_off_leaves_a_refresh_more_time_before_the_grace_begins) {
    // The lease is 3.6 s. A grace of a quarter or a half of the ttl would begin after 2.6 s or 1.6 s.
    RedisServer server;
    const TimePoint begun = SteadyClock::now();
    const Program usual = start(server.url(), "usual", {"--no-heartbeat", "--ttl", "4s"});
    const Program longest =
        start(server.url(), "longest", {"--no-heartbeat", "--ttl", "4s", "--grace", "2s"});
    for (const Program* each : {&usual, &longest}) static_cast<void>(each->line("running"));
    server.pause();
    const auto time_until_end = [&](const Program& program) {
        EXPECT_TRUE(poll_until([&] { return contains(program.err(), "being ended"); }, 30s));
        return SteadyClock::now() - begun;
    };
    EXPECT_GT(time_until_end(longest), 1950ms);
    EXPECT_GT(time_until_end(usual), 2900ms);
    server.resume();
}

const Arguments evicting{"--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"};

TEST(UnsafeSetting, is_told_to_cron_only_after_a_loss) {
    const RedisServer server{evicting};
    Program kept = start(server.url(), "kept", {"--ttl", "4s"});
    Program lost = start(server.url(), "lost", {"--ttl", "4s"});
    for (const Program* each : {&kept, &lost}) static_cast<void>(each->line("running"));
    server.command({"DEL", "lock:lost"});
    EXPECT_EQ(lost.exit_code(), 74);
    EXPECT_PRED2(contains, lost.err(), "allkeys-lru");
    ASSERT_TRUE(has_refreshed(server, 2));
    ::kill(kept.pid(), SIGTERM);
    EXPECT_EQ(kept.exit_code(), 128 + SIGTERM);
    EXPECT_EQ(kept.err(), "");
}

TEST(UnsafeSetting, is_told_by_a_leader_while_it_leads) {
    const RedisServer server{evicting};
    const Program leader = start(server.url(), "k", {"--ttl", "4s", "--restart"});
    EXPECT_TRUE(poll_until([&] { return contains(leader.err(), "allkeys-lru"); }, 30s)) << leader.err();
}

}  // namespace kunci::test::heartbeat
