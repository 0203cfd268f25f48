// When a skipped `kunci run` breaks its silence, so that cron sends a mail.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>
#include <thread>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class Complaint : public ::testing::Test {
  protected:
    /// Fires a job that must be skipped, and returns what it has printed: one line at most.
    [[nodiscard]] std::string of_firing(const Arguments& options = {}) const {
        const Result result = kunci_on(server, run_arguments("job", options, {"echo", "it runs"}));
        EXPECT_EQ(result.exit_code, 75);
        EXPECT_EQ(result.out, "");
        EXPECT_LE(std::ranges::count(result.err, '\n'), 1) << result.err;
        return result.err;
    }

    /// Its lock outlives every step of the clock.
    void start_holder(Arguments options = {}) {
        options.insert(options.end(), {"--ttl", "30d", "--label", "web-3", "--operation-timeout", "10s"});
        holder = std::make_unique<Program>(server, run_arguments("job", options, endless_job));
        ASSERT_TRUE(
            poll_until([&] { return contains(server.cli({"GET", "history:{lock:job}"}), "since_at"); }, 60s));
    }

    WallClock clock;
    const RedisServer server{{}, clock.environment()};
    std::unique_ptr<Program> holder;
};

TEST_F(Complaint, is_made_each_time_about_a_key_that_never_expires) {
    server.command({"SET", "lock:job", std::string(32, 'a')});
    const std::string line =
        "kunci: the lock job has no expiry, so the command cannot run; see kunci status, and kunci break\n";
    EXPECT_EQ(of_firing(), line);
    EXPECT_EQ(of_firing({"--once-per", "1h"}), line);
    EXPECT_EQ(of_firing({"--no-fencing"}), line);
}

TEST_F(Complaint, is_made_about_such_a_key_on_one_of_three_servers_while_another_is_down) {
    ThreeServers servers;
    servers[0].command({"SET", "lock:job", std::string(32, 'a')});
    servers[1].kill();
    const Result result = kunci_on(servers.urls(), {"run", "job", "true"});
    EXPECT_EQ(result.exit_code, 75);
    EXPECT_TRUE(contains(result.err, "has no expiry")) << result.err;
}

TEST_F(Complaint, is_made_about_a_key_that_is_no_lock) {
    server.command({"SET", "lock:job", "another's secret"});
    const std::string line = of_firing();
    EXPECT_TRUE(contains(line, "job is taken by something that is no lock of kunci")) << line;
    EXPECT_FALSE(contains(line, "secret"));
    server.command({"DEL", "lock:job"});
    server.command({"RPUSH", "lock:job", "1"});
    EXPECT_TRUE(contains(of_firing(),
                         "has no expiry, so the command cannot run; see kunci status, and redis-cli del"));
}

TEST_F(Complaint, is_not_made_about_the_lock_of_another_library) {
    for (const Arguments& lock :
         {Arguments{"SET", "lock:job", "q83vEjRWeJCrze8SNFZ4kA=="}, Arguments{"SET", "lock:job", ""},
          Arguments{"HSET", "lock:job", "6f1c0b52-client:1", "1"}}) {
        server.command(lock);
        server.command({"EXPIRE", "lock:job", "864000"});
        EXPECT_EQ(of_firing(), "");
        clock.step(25h);
        EXPECT_EQ(of_firing({"--once-per", "1h", "--wait-timeout", "0"}), "");
        PseudoTerminal terminal;
        EXPECT_EQ(
            terminal.run(server.url(), {"run", "job", "--operation-timeout", "10s", "true"}).exit_code(), 75);
        EXPECT_EQ(terminal.shown(), "kunci: job is held by another library\r\n");
        server.command({"DEL", "lock:job"});
    }
}

TEST_F(Complaint, is_not_made_by_a_machine_that_waits_for_another_library) {
    server.command({"HSET", "lock:job", "6f1c0b52-client:1", "1"});
    server.command({"EXPIRE", "lock:job", "600"});
    EXPECT_EQ(of_firing({"--wait-timeout", "1500ms"}), "");  // it looks at the lock after a second
    Program waiter{server, run_arguments("job", {"--wait-timeout", "unlimited"}, {"echo", "it runs"})};
    server.command({"PEXPIRE", "lock:job", "200"});
    EXPECT_EQ(waiter.exit_code(), 0);
    EXPECT_EQ(waiter.out(), "it runs\n");
}

TEST_F(Complaint, is_made_once_by_a_machine_that_waits) {
    server.command({"SET", "lock:job", std::string(32, 'a')});
    Program waiter{server, run_arguments("job", {"--wait-timeout", "unlimited"}, {"true"})};
    EXPECT_TRUE(poll_until([&] { return contains(waiter.err(), "no expiry"); }, 60s));
    server.command({"DEL", "lock:job"});
    EXPECT_EQ(waiter.exit_code(), 0);
    EXPECT_EQ(std::ranges::count(waiter.err(), '\n'), 1) << waiter.err();
}

TEST_F(Complaint, is_made_by_a_standby_about_a_key_that_loses_its_expiry_later) {
    server.command({"SET", "lock:job", std::string(32, 'a'), "EX", "600"});
    const Program standby{server, run_arguments("job", {"--restart"}, {"true"})};
    ASSERT_TRUE(poll_until([&] { return contains(standby.err(), "waiting"); }, 60s));
    std::this_thread::sleep_for(1500ms);  // past its first look
    EXPECT_FALSE(contains(standby.err(), "no expiry"));
    server.command({"PERSIST", "lock:job"});
    EXPECT_TRUE(poll_until([&] { return contains(standby.err(), "no expiry"); }, 60s));
}

TEST_F(Complaint, is_looked_for_less_and_less_often_and_not_within_the_retry_interval) {
    for (const char* key : {"lock:usual", "lock:slow", "lock:leader"})
        server.command({"SET", key, std::string(32, 'a'), "EX", "600"});
    Monitor monitor{server};
    const auto begun = std::chrono::steady_clock::now();
    const Program usual{server, run_arguments("usual", {"--wait-timeout", "1h"}, {"true"})};
    const Program slow{server,
                       run_arguments("slow", {"--wait-timeout", "1h", "--retry-interval", "10m"}, {"true"})};
    const Program standby{server, run_arguments("leader", {"--restart"}, {"true"})};
    std::this_thread::sleep_for(3800ms);
    const auto commands = monitor.stop();
    const std::chrono::duration<double> time = std::chrono::steady_clock::now() - begun;

    // The library never reads the history.
    const auto full_looks = [&](const std::string& key) {
        return std::ranges::count(commands, Arguments{"PTTL", "history:{lock:" + key + '}'});
    };
    EXPECT_LE(full_looks("usual"), std::ilogb(time.count() + 1));  // after 1 s, 3 s, 7 s and so on
    EXPECT_LE(full_looks("slow"), 1);
    EXPECT_LE(full_looks("leader"), 1);  // to say who leads
}

TEST_F(Complaint, is_made_once_a_day_about_a_holder_of_more_than_a_day) {
    start_holder();
    clock.step(23h);
    EXPECT_EQ(of_firing(), "");
    clock.step(2h);
    const std::string line = of_firing();
    EXPECT_TRUE(line.starts_with("kunci: job is held by web-3, for 1d1h now")) << line;
    clock.step(1h);
    EXPECT_EQ(of_firing(), "");
    clock.step(23h);
    EXPECT_TRUE(contains(of_firing(), "for 2d1h now"));
}

TEST_F(Complaint, is_made_about_a_holder_that_takes_ten_times_as_long_as_usual) {
    // Three runs of a minute, one of which was slow.
    server.command({"SET", "history:{lock:job}",
                    // NOLINTNEXTLINE(bugprone-suspicious-missing-comma): one long text
                    R"({"version":1,"written_at":0,"ttl_ms":172800000,)"
                    R"("runs":[{"took_ms":60000},{"took_ms":3600000},{"took_ms":59000}]})",
                    "PX", "172800000"});
    start_holder();
    clock.step(8min);
    EXPECT_EQ(of_firing(), "");
    clock.step(3min);
    EXPECT_TRUE(contains(of_firing(), "it usually takes 1m;"));
}

TEST_F(Complaint, goes_by_the_runs_that_have_succeeded) {
    for (const std::string command : {"true", "false", "true", "false"})
        static_cast<void>(kunci_on(server, {"run", "job", command}));
    EXPECT_FALSE(contains(kunci_on(server, {"status", "job"}).out, "usually"));
    EXPECT_EQ(kunci_on(server, {"run", "job", "true"}).exit_code, 0);
    start_holder();
    clock.step(10min);
    EXPECT_TRUE(contains(of_firing(), "it usually takes"));
}

TEST_F(Complaint, is_made_about_a_holder_of_the_library_that_was_seen_a_day_before) {
    auto locks = client(server, {.operation_timeout = 10s});
    const LockToken first = locks.acquire("job", {.ttl = 24h * 30});
    EXPECT_EQ(of_firing(), "");
    clock.step(25h);
    ASSERT_TRUE(locks.release(first));
    const LockToken second = locks.acquire("job", {.ttl = 24h * 30});
    EXPECT_EQ(of_firing(), "");
    clock.step(25h);
    EXPECT_TRUE(contains(of_firing(), "job is held by somebody else, for at least 1d1h now"));
    EXPECT_FALSE(contains(server.cli({"GET", "history:{lock:job}"}), second.token()));
}

TEST_F(Complaint, comes_when_the_user_wants_it) {
    start_holder({"--no-fencing", "--warn-after", "5m"});
    clock.step(25h);
    EXPECT_EQ(of_firing({"--warn-after", "unlimited"}), "");
    EXPECT_EQ(of_firing({"--warn-after", "26h"}), "");
    EXPECT_NE(of_firing({"--no-fencing", "--warn-after", "5m"}), "");
}

TEST_F(Complaint, is_not_made_about_a_leader) {
    start_holder({"--restart"});
    clock.step(25h);
    EXPECT_EQ(of_firing(), "");
}

TEST_F(Complaint, is_not_used_up_by_a_user_at_a_terminal) {
    start_holder();
    clock.step(25h);
    PseudoTerminal terminal;
    EXPECT_EQ(terminal.run(server.url(), {"run", "job", "true"}).exit_code(), 75);
    EXPECT_EQ(terminal.shown(), "kunci: job is held by web-3, for 1d1h now\r\n");
    EXPECT_NE(of_firing(), "");
}

}  // namespace
}  // namespace kunci::test
