// `kunci run` as what it is for: one cron job on several machines.

#include "program.hpp"
#include "support/number_of.hpp"
#include "support/rounds.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>
#include <signal.h>

#include <algorithm>
#include <chrono>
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

/// Up to 20, or what the environment says.
int firings() {
    return static_cast<int>(
        kunci::test::number_from("KUNCI_TEST_FIRINGS", kunci::test::share_of_rounds(20U)));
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

}  // namespace
