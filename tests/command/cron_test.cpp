// `kunci run` as what it is for: one cron job on several machines.

#include "program.hpp"
#include "support/slack.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>
#include <signal.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::test::Arguments;
using kunci::test::ChildProcess;
using kunci::test::Program;
using kunci::test::RedisServer;
using kunci::test::WallClock;
using std::chrono::nanoseconds;

TEST(Cron, hears_signals_while_it_waits_for_the_server) {
    RedisServer server;
    server.kill();
    Program program{
        {"run", "job", "--once-per", "1h", "--wait-timeout", "1h", "--retry-interval", "1h", "--", "true"},
        {.url = server.url()}};
    ASSERT_TRUE(
        kunci::test::poll_until([&] { return !kunci::test::children_of(program.pid()).empty(); }, 10s));
    ::kill(program.pid(), SIGTERM);
    EXPECT_EQ(program.exit_code(10s), 128 + SIGTERM);
}

/// 20, or what the environment says: `tests/run --long` asks for 200.
int firings() {
    const char* const wanted = std::getenv("KUNCI_TEST_FIRINGS");  // NOLINT(concurrency-mt-unsafe): read only
    return wanted != nullptr ? std::atoi(wanted) : 20;
}

TEST(Cron, runs_each_firing_once_on_50_machines) {
    WallClock clock;
    const RedisServer server{{}, clock.environment()};
    const kunci::test::TemporaryDirectory directory;
    std::vector<std::string> environment = clock.environment();
    environment.push_back("KUNCI_REDIS_URL=" + server.url());
    for (int firing = 0; firing < firings(); ++firing) {
        // mkdir would fail where another one has been.
        const std::string trace = directory.file(std::to_string(firing).c_str());
        std::vector<std::unique_ptr<ChildProcess>> machines;
        for (int i = 0; i < 50; ++i) {
            machines.push_back(std::make_unique<ChildProcess>(
                Arguments{kunci::test::command_path, "run", "job", "--once-per", "1h", "--", "mkdir", trace},
                kunci::test::ChildSettings{.environment = environment}));
        }
        std::vector<int> codes;
        for (const auto& each : machines) codes.push_back(each->wait_for_exit(5min).value_or(-1));
        ASSERT_EQ(std::ranges::count(codes, 0), 1) << "firing " << firing;
        ASSERT_EQ(std::ranges::count(codes, 75), 49) << "firing " << firing;
        clock.step(1h);
    }
}

// What the lock costs: looked at until it is seen, since a busy machine makes everything slower.
TEST(Cron, takes_less_than_15_ms_more_than_the_command_alone) {
    const RedisServer server;
    const auto time_of = [&](const Arguments& arguments) {
        const auto start = std::chrono::steady_clock::now();
        ChildProcess process{arguments, {.environment = {"KUNCI_REDIS_URL=" + server.url()}}};
        while (process.running()) {
        }
        return nanoseconds{std::chrono::steady_clock::now() - start};
    };
    nanoseconds alone{1h};
    nanoseconds locked{1h};
    const bool seen = kunci::test::poll_until(
        [&] {
            alone = (std::min)(alone, time_of({"true"}));
            locked = (std::min)(locked, time_of({kunci::test::command_path, "run", "k", "--", "true"}));
            return locked - alone < 15ms;
        },
        1min);
    EXPECT_TRUE(seen) << (locked - alone) / 1us << " us";
}

}  // namespace
