// What becomes of an asynchronous lock when memory runs out for a moment.
#include "integration/memory/allocations.hpp"
#include "support/loop_bench.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <utility>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// Runs the bench for `time`. One allocation of the engine fails: `left` counts down to it.
void pass_short_of_memory(LoopBench& bench, int& left, Duration time) {
    for (const TimePoint end = bench.clock.now() + time; bench.clock.now() < end; bench.clock.advance(20ms)) {
        failing_allocation = left;
        static_cast<void>(bench.engine->run());
        left = std::exchange(failing_allocation, 0);
        bench.turn();
        bench.nodes.answer();
    }
}

TEST(LockLoopOutOfMemory, ends_every_call_and_loses_no_lock_whichever_allocation_fails) {
    for (const std::size_t servers : {1U, 3U}) {
        for (int allocation = 1, left = 0; left == 0; ++allocation) {
            SCOPED_TRACE(allocation);
            left = allocation;
            LoopBench bench{servers};
            const auto call = bench.start_lock("k", {.ttl = 3s});
            pass_short_of_memory(bench, left, 4s);
            ASSERT_TRUE(call->is_complete);
            ASSERT_NE(call->tenure == nullptr, !call->error);
            if (call->tenure) {
                EXPECT_GT(call->tenure->remaining(), 0s);
                bench.engine->abandon(call->tenure);
            }
            pass_short_of_memory(bench, left, 5s);
            EXPECT_FALSE(bench.has_key("k"));
            EXPECT_TRUE(bench.engine->is_idle());
        }
    }
}

}  // namespace
}  // namespace kunci::test
