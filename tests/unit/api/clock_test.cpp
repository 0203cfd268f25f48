#include <kunci/clock.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <thread>

namespace {

using namespace std::chrono_literals;
using kunci::SystemClock;
using kunci::TimePoint;
using kunci::Wakeup;

TEST(Wakeup, keeps_a_signal_that_comes_before_the_sleep) {
    Wakeup wakeup;
    wakeup.signal();
    EXPECT_TRUE(wakeup.wait_for(1h));
}

TEST(Wakeup, is_used_up_by_one_sleep) {
    Wakeup wakeup;
    wakeup.signal();
    wakeup.signal();
    EXPECT_TRUE(wakeup.wait_for(1h));
    EXPECT_FALSE(wakeup.wait_for(1ms));
}

TEST(Wakeup, is_used_up_by_a_sleep_without_a_limit) {
    Wakeup wakeup;
    std::jthread sleeper{[&] { wakeup.wait(); }};
    wakeup.signal();
    sleeper.join();
    EXPECT_FALSE(wakeup.pending());
}

TEST(Wakeup, ends_the_sleep_of_another_thread) {
    Wakeup wakeup;
    std::jthread sleeper{[&] { EXPECT_TRUE(wakeup.wait_for(1h)); }};
    wakeup.signal();
}

/// Counts its wake-ups.
class CountingBed final : public Wakeup::Bed {
  public:
    void wake() noexcept override { ++wakes; }
    int wakes = 0;
};

TEST(Wakeup, also_wakes_a_thread_that_sleeps_elsewhere) {
    Wakeup wakeup;
    CountingBed bed;
    wakeup.signal();
    {
        const Wakeup::Elsewhere elsewhere{wakeup, bed};
        EXPECT_EQ(bed.wakes, 1) << "the signal was pending";
        wakeup.signal();
        EXPECT_EQ(bed.wakes, 2);
    }
    wakeup.signal();
    EXPECT_EQ(bed.wakes, 2);
}

TEST(Wakeup, that_is_awaited_stays_pending_until_it_is_taken) {
    Wakeup wakeup;
    EXPECT_FALSE(wakeup.pending());
    EXPECT_FALSE(wakeup.take());
    std::jthread signaller{[&] { wakeup.signal(); }};
    wakeup.await();
    EXPECT_TRUE(wakeup.pending());
    EXPECT_TRUE(wakeup.take());
    EXPECT_FALSE(wakeup.pending());
}

TEST(SystemClock, sleeps_until_the_instant) {
    auto& clock = SystemClock::instance();
    Wakeup wakeup;
    const TimePoint start = clock.now();
    clock.sleep_until(wakeup, start + 5ms);
    EXPECT_GE(clock.now(), start + 5ms);
    EXPECT_FALSE(clock.watch_until(wakeup, start + 1200ms)) << "the machine was not suspended";
    EXPECT_GE(clock.now(), start + 1200ms);
}

TEST(SystemClock, sleeps_until_it_is_woken_where_there_is_no_instant) {
    auto& clock = SystemClock::instance();
    Wakeup wakeup;
    std::atomic<bool> woken = false;
    std::jthread sleeper{[&] {
        clock.sleep_until(wakeup, TimePoint::max());
        EXPECT_TRUE(woken);
    }};
    woken = true;
    wakeup.signal();
}

TEST(SystemClock, does_not_wait_for_what_has_passed) {
    auto& clock = SystemClock::instance();
    Wakeup wakeup;
    clock.sleep_until(wakeup, clock.now() - 1h);
    clock.sleep_until(wakeup, TimePoint::min());
}

TEST(SystemClock, is_woken_by_a_signal) {
    auto& clock = SystemClock::instance();
    Wakeup wakeup;
    wakeup.signal();
    const TimePoint start = clock.now();
    clock.sleep_until(wakeup, start + 1h);
    EXPECT_LT(clock.now(), start + 500ms);
}

}  // namespace
