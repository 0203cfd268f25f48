#include <kunci/engine/protocol/release/ending.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <span>

namespace kunci::detail::protocol::ending_test {

using Steps = std::span<const EndStep>;

constexpr std::array endings{Ending{false, false}, Ending{false, true}, Ending{true, false},
                             Ending{true, true}};

bool has(Steps steps, EndStep step) {
    return std::ranges::find(steps, step) != steps.end();
}

/// Whether both steps are taken, in this order.
bool in_order(Steps steps, EndStep first, EndStep second) {
    return has(steps, second) && std::ranges::find(steps, first) < std::ranges::find(steps, second);
}

/// The step after which the holder has no more claim to the lease.
EndStep parting_of(Steps steps) {
    return has(steps, EndStep::release) ? EndStep::release : EndStep::abandon;
}

TEST(EndingTest, releases_the_lease_unless_a_callback_would_wait_for_a_lost_one) {
    for (const Ending ending : endings) {
        const bool must_not_wait = ending.was_lost && ending.in_callback;
        EXPECT_EQ(has(ending.steps(), EndStep::release), !must_not_wait);
        EXPECT_EQ(has(ending.steps(), EndStep::abandon), must_not_wait);
    }
}

TEST(EndingTest, reports_only_a_loss_and_does_so_before_the_timer_stops) {
    for (const Ending ending : endings) {
        EXPECT_EQ(has(ending.steps(), EndStep::queue_loss), ending.was_lost);
        EXPECT_EQ(in_order(ending.steps(), EndStep::queue_loss, EndStep::stop_timer), ending.was_lost);
    }
}

TEST(EndingTest, lets_no_refresh_and_no_poll_of_the_timer_follow_the_release) {
    for (const Ending ending : endings) {
        EXPECT_TRUE(in_order(ending.steps(), EndStep::stop_refreshes, parting_of(ending.steps())));
        EXPECT_TRUE(in_order(ending.steps(), EndStep::stop_timer, parting_of(ending.steps())));
    }
}

TEST(EndingTest, lets_no_slow_observer_keep_the_lock) {
    for (const Ending ending : endings) {
        if (!has(ending.steps(), EndStep::release)) continue;
        EXPECT_TRUE(in_order(ending.steps(), EndStep::release, EndStep::stop_refresh_events));
    }
    EXPECT_TRUE(in_order(Ending::last_steps, EndStep::give_back, EndStep::stop_refresh_events));
    EXPECT_TRUE(in_order(Ending::last_steps, EndStep::give_back, EndStep::finish_loss_report));
}

TEST(EndingTest, gives_back_only_when_it_is_known_what_is_owed) {
    for (const Ending ending : endings)
        EXPECT_TRUE(in_order(ending.steps(), parting_of(ending.steps()), EndStep::give_back));
    EXPECT_TRUE(in_order(Ending::last_steps, EndStep::abandon, EndStep::give_back));
}

TEST(EndingTest, is_final_only_if_no_loss_is_reported_and_other_threads_were_awaited) {
    for (const Ending ending : endings)
        EXPECT_EQ(ending.is_final(), !has(ending.steps(), EndStep::queue_loss) && !ending.in_callback);
}

TEST(EndingTest, the_last_steps_stop_everything_themselves_and_wait_for_no_server) {
    // Each of these threads can start the report of a loss.
    for (const EndStep stop : {EndStep::drop_refreshes, EndStep::stop_timer})
        EXPECT_TRUE(in_order(Ending::last_steps, stop, EndStep::finish_loss_report));
    EXPECT_TRUE(in_order(Ending::last_steps, EndStep::drop_refreshes, EndStep::stop_refresh_events));
    EXPECT_FALSE(has(Ending::last_steps, EndStep::release));
    EXPECT_FALSE(has(Ending::last_steps, EndStep::stop_refreshes));
}

}  // namespace kunci::detail::protocol::ending_test
