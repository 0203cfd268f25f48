#include <kunci/engine/protocol/client/log_lines.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>

namespace kunci::detail::protocol::log_lines_test {

using namespace std::chrono_literals;

constexpr TimePoint start{1h};

TEST(LineThrottle, lets_each_line_pass_that_comes_singly) {
    LineThrottle throttle;
    for (int i = 0; i < 100; ++i) {
        const LineThrottle::Pass pass = throttle.admit(start + i * 200ms).value();
        EXPECT_TRUE(pass.omitted == 0 && !pass.begins_pause);
    }
}

TEST(LineThrottle, lets_one_line_pass_for_each_pause_of_a_flood_and_counts_all) {
    LineThrottle throttle;
    std::size_t lines = 0;
    std::size_t omitted = 0;
    for (int i = 0; i < 35'000; ++i) {
        const std::optional<LineThrottle::Pass> pass = throttle.admit(start + i * 1ms);
        lines += pass ? 1U : 0U;
        omitted += pass ? pass->omitted : 0U;
    }
    EXPECT_EQ(lines, LineThrottle::burst + 3);
    const LineThrottle::Pass later = throttle.admit(start + 1h).value();
    EXPECT_EQ(lines + omitted + later.omitted, 35'000U);
    EXPECT_FALSE(later.begins_pause);
}

TEST(LineThrottle, lets_a_line_pass_that_comes_soon_after_a_burst) {
    LineThrottle throttle;
    for (std::size_t i = 0; i < LineThrottle::burst + 2; ++i) static_cast<void>(throttle.admit(start));
    EXPECT_EQ(throttle.admit(start + 1s).value().omitted, 2U);
    EXPECT_FALSE(throttle.admit(start + 1s));
}

TEST(LineThrottle, counts_a_line_that_could_not_be_written) {
    LineThrottle throttle;
    for (int i = 0; i < 2; ++i) throttle.note_failure(throttle.admit(start + i * 1s).value());
    EXPECT_EQ(throttle.admit(start + 2s).value().omitted, 2U);
    EXPECT_EQ(throttle.take_omitted(), 0U);
}

class Outage : public ::testing::Test {
  protected:
    std::optional<Duration> fail(Duration at, Errc code = Errc::connection_refused) {
        report_.note(LeaseTry::failed, {.code = code}, false);
        return outage_.note(report_, ++attempts_, start + at);
    }
    void refuse() {
        report_.note(LeaseTry::refused, {.answer = Verdict::Answer::no}, false);
        ++attempts_;
    }

    WaitReport report_;
    std::size_t attempts_ = 0;
    OutageOfWait outage_;
};

TEST_F(Outage, gets_a_line_after_five_seconds_and_then_each_ten_whatever_its_errors) {
    EXPECT_FALSE(fail(0s));
    EXPECT_FALSE(fail(4s, Errc::connect_timeout));
    EXPECT_EQ(fail(5s), Duration{5s});
    EXPECT_FALSE(fail(14s));
    EXPECT_EQ(fail(15s), Duration{15s});
}

TEST_F(Outage, ends_with_an_answer) {
    EXPECT_FALSE(fail(0s));
    refuse();
    EXPECT_FALSE(outage_.note(report_, attempts_, start + 1s));
    EXPECT_FALSE(fail(1h));
}

TEST_F(Outage, ends_with_an_answer_to_another_caller_of_the_line) {
    EXPECT_FALSE(fail(0s));
    refuse();
    EXPECT_FALSE(fail(1h));
}

TEST(LogLine, is_one_line_that_a_pipe_takes_whole) {
    EXPECT_EQ(line_of("a\r\n\x1b[2J"), "a\\x0d\\x0a\\x1b[2J\n");
    EXPECT_LE(line_of(std::string(100'000, '\n'), {.omitted = SIZE_MAX, .begins_pause = true}).size(), 4096U);
}

TEST(LogLine, is_cut_between_two_characters) {
    EXPECT_EQ(line_of(std::string(899, 'x') + "\xE2\x82\xAC"), std::string(899, 'x') + "...\n");
}

}  // namespace kunci::detail::protocol::log_lines_test
