// The default label costs a guard no allocation and no command, however long the name of the host is.
#include <kunci/connection/server_info.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "integration/memory/allocations.hpp"
#include "support/locks_on_redis.hpp"

#include <gtest/gtest.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdio>
#include <limits>
#include <string>
#include <utility>

namespace {

/// Replaces the name of the host, unless it is empty.
thread_local std::string pretended_host;

}  // namespace

// It stands before that of the C library, for all of this program.
extern "C" int gethostname(char* name, std::size_t size) noexcept {
    utsname system{};
    if (::uname(&system) != 0) return -1;
    std::snprintf(name, size, "%s", pretended_host.empty() ? system.nodename : pretended_host.c_str());
    return 0;
}

namespace kunci::test::default_label_test {

using namespace std::chrono_literals;

/// The allocations and the server's commands for a guard with a copy of its token. It is the least of several rounds,
/// because the first loads scripts and enlarges buffers.
std::pair<long, long> cost_of_guard(const RedisServer& server, LockOperations& locks,
                                    const LockOptions& options) {
    const auto commands = [&] {
        const std::string info = server.cli({"INFO", "stats"});
        return std::stol(std::string{info_field(info, "total_commands_processed").value()});
    };
    std::pair least{std::numeric_limits<long>::max(), std::numeric_limits<long>::max()};
    for (int round = 0; round < 10; ++round) {
        const long commands_before = commands();
        const long allocations_before = allocations;
        LockGuard guard = locks.lock("k", options);
        const LockToken token = guard.token();
        EXPECT_TRUE(guard.release());
        least.first = std::min(least.first, allocations - allocations_before);
        least.second = std::min(least.second, commands() - commands_before);
    }
    return least;
}

TEST(DefaultLabel, costs_no_allocation_and_no_command) {
    const RedisServer server;
    auto unlabelled = client(server, {.operation_timeout = 10s, .label = ""});
    for (const std::string& host : {std::string{"web-3"}, std::string(255, 'h')}) {
        pretended_host = host;
        auto labelled = client(server);
        pretended_host.clear();
        const LockGuard first = labelled.lock("first");
        ASSERT_EQ(label_of(first.token().token()), host.substr(0, 64) + ':' + std::to_string(::getpid()));
        for (const LockOptions& options : {LockOptions{}, LockOptions{.fencing = true},
                                           LockOptions{.shared = true}, LockOptions{.limit = 1'000'000'000}})
            EXPECT_EQ(cost_of_guard(server, labelled, options), cost_of_guard(server, unlabelled, options));
    }
}

}  // namespace kunci::test::default_label_test
