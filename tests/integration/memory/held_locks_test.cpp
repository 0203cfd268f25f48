// How much memory a lock takes while it is held: the benchmark of 100 000 of them in small.
#include <kunci/detail/process_label.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "integration/memory/allocations.hpp"
#include "support/locks_on_redis.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST(HeldLocks, take_little_memory_each) {
    constexpr std::size_t count = 2000;
    // The allocator rounds the label up.
    const long most = 400 + std::ssize(detail::label_of_this_process()) + 16;
    const RedisServer server;
    auto locks = client(server);
    std::vector<LockGuard> guards;
    guards.reserve(count + 1);
    guards.push_back(locks.lock("first"));  // what the client has once is not counted
    // Nor are its two send buffers, which keep up to 64 KB each. A larger command frees the one that it uses.
    const auto bytes_without_buffers = [&] {
        EXPECT_TRUE(locks.lock(std::string(100'000, 'k')).release());
        return bytes_in_use.load();
    };
    const long before = bytes_without_buffers();
    const auto bytes_each = [&] { return (bytes_without_buffers() - before) / static_cast<long>(count); };
    while (guards.size() <= count) {
        guards.push_back(locks.lock("stock:" + std::to_string(100'000 + guards.size()), {.ttl = 6s}));
    }
    // A refresh in flight takes more. On a busy machine, several rounds may pass until none is.
    const auto is_small = [&] { return bytes_each() < most; };
    EXPECT_TRUE(poll_until(is_small, 10s + slack)) << bytes_each();
    // Each refresh sets the time to live of a key.
    ASSERT_TRUE(poll_until([&] { return server.executed("pexpire") >= 2 * count; }, 6s + slack));
    EXPECT_TRUE(poll_until(is_small, 10s + slack)) << "after refreshes: " << bytes_each();
    EXPECT_TRUE(std::ranges::all_of(guards, &LockGuard::held));
}

TEST(Connection, gives_back_the_buffer_of_a_large_command) {
    constexpr long size = 4'000'000;
    const RedisServer server;
    auto locks = client(server);
    EXPECT_TRUE(locks.lock("first").release());
    const long before = bytes_in_use;
    EXPECT_TRUE(locks.lock(std::string(size, 'k'), {.auto_refresh = false}).release());
    EXPECT_TRUE(poll_until([&] { return bytes_in_use - before < size / 4; }, 1s + slack))
        << bytes_in_use - before;
}

}  // namespace
}  // namespace kunci::test
