// Tests that stall and fail on purpose, for repeat_after_stall_test.sh.
#include "support/slack.hpp"
#include "support/stand_still.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <filesystem>
#include <stdexcept>
#include <thread>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// Stalls in the first run only, and returns whether it has.
bool stalls_once() {
    const bool is_first_run = std::filesystem::create_directory("has-run");
    if (is_first_run) stand_still(200ms);
    return is_first_run;
}

TEST(Stalling, without_a_failure) {
    EXPECT_TRUE(stalls_once()) << repeat_if_stalled(100ms);
}

TEST(Stalling, once) {
    ASSERT_FALSE(stalls_once()) << repeat_if_stalled(100ms);
}

TEST(Stalling, once_on_another_thread) {
    std::thread{[] { EXPECT_FALSE(stalls_once()) << repeat_if_stalled(100ms); }}.join();
}

TEST(Stalling, once_beyond_a_bound) {
    EXPECT_LT(stalls_once() ? 1200ms : 0ms, Bound{1s});
}

TEST(Stalling, once_far_beyond_a_bound) {
    EXPECT_LT(stalls_once() ? 1h : 0h, Bound{1s});
}

TEST(Stalling, always) {
    stand_still(200ms);
    FAIL() << repeat_if_stalled(100ms);
}

TEST(Stalling, too_briefly) {
    EXPECT_FALSE(stalls_once()) << repeat_if_stalled(1h);
}

TEST(Stalling, with_an_unmarked_failure) {
    const bool has_stalled = stalls_once();
    EXPECT_FALSE(has_stalled);
    EXPECT_FALSE(has_stalled) << repeat_if_stalled(100ms);
}

TEST(Stalling, with_an_exception) {
    EXPECT_FALSE(stalls_once()) << repeat_if_stalled(100ms);
    throw std::runtime_error("on purpose");
}

TEST(Stalling, with_a_crash) {
    EXPECT_FALSE(stalls_once()) << repeat_if_stalled(100ms);
    ::raise(SIGKILL);
}

}  // namespace
}  // namespace kunci::test
