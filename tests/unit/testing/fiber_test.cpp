#include <kunci/testing/simulation/fiber.hpp>

#include <gtest/gtest.h>

namespace {

struct CountingFiber {
    static void run(void* argument) {
        auto& self = *static_cast<CountingFiber*>(argument);
        for (int turn = 1;; ++turn) {
            self.turns = turn;
            self.fiber.give_way_to(self.caller);
        }
    }

    int turns = 0;
    kunci::testing::detail::Stack stack;
    kunci::testing::detail::Fiber caller;
    kunci::testing::detail::Fiber fiber{stack, &run, this};
};

// Unlike the simulation's tests, this one is not optimised under the sanitizers, as in a user's debug build.
TEST(Fiber, goes_on_where_it_gave_way) {
    CountingFiber counting;
    for (int turn = 1; turn <= 3; ++turn) {
        counting.caller.give_way_to(counting.fiber);
        EXPECT_EQ(counting.turns, turn);
    }
}

}  // namespace
