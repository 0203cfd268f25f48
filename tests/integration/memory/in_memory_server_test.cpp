// A holder costs `InMemoryServer` the same however many there are, as on Redis. The bytes that are allocated stand for
// the time: a command that copies or sorts a whole set needs room for it.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "integration/memory/allocations.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <vector>

namespace kunci::test {
namespace {

/// Returns the bytes for each of `count` holders of one semaphore, from its claim to its release.
[[nodiscard]] std::size_t bytes_for_one_of(int count) {
    testing::ManualClock clock;
    const testing::InMemoryServer server{clock};
    DistributedLock locks{server.connect(), clock};
    std::vector<LockToken> tokens;
    const std::size_t before = bytes_allocated;
    for (int i = 0; i < count; ++i) tokens.push_back(locks.acquire("k", {.limit = count}));
    EXPECT_FALSE(locks.try_acquire("k", {.limit = count}));
    clock.advance(std::chrono::milliseconds{1});
    for (LockToken& token : tokens) EXPECT_TRUE(locks.refresh(token, std::chrono::minutes{1}));
    for (LockToken& token : tokens) EXPECT_TRUE(locks.release(token));
    return (bytes_allocated - before) / tokens.size();
}

TEST(InMemoryServer, costs_the_same_for_each_holder_of_a_small_and_of_a_large_semaphore) {
    const std::size_t among_few = bytes_for_one_of(50);
    EXPECT_LT(bytes_for_one_of(500), 2 * among_few);
}

}  // namespace
}  // namespace kunci::test
