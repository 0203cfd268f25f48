#include <kunci/parse_time.hpp>

#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::parse_time;
using kunci::TimeSpan;

/// What the refusal of a time says; "" if it is not refused.
std::string refusal_of_time(std::string_view text) {
    return kunci::test::words_of_refusal([&] { static_cast<void>(parse_time(text)); });
}

TEST(ParseTime, adds_numbers_with_their_units) {
    EXPECT_EQ(parse_time("500ms"), TimeSpan{500ms});
    EXPECT_EQ(parse_time("1h30m"), TimeSpan{90min});
    EXPECT_EQ(parse_time("1 day 2 hours 0.5 min"), TimeSpan{26h + 30s});
    EXPECT_EQ(parse_time("2w"), TimeSpan{336h});
    EXPECT_EQ(parse_time("0"), TimeSpan{});
    EXPECT_EQ(parse_time("unlimited"), TimeSpan::max());
}

TEST(ParseTime, reads_fractions_exactly) {
    for (int each = 0; each < 1000; ++each) {
        const std::string text = "7." + std::to_string(1000 + each).substr(1) + 's';
        ASSERT_EQ(parse_time(text), TimeSpan{7s + each * 1ms}) << text;
    }
    EXPECT_EQ(parse_time(".5m"), TimeSpan{30s});
}

TEST(ParseTime, takes_what_is_too_long_as_unlimited) {
    EXPECT_EQ(parse_time("1000000000000w"), TimeSpan::max());
    EXPECT_EQ(parse_time(std::string(6000, '9') + 's'), TimeSpan::max());
}

TEST(ParseTime, ignores_what_a_file_leaves_around_it) {
    for (const char* text : {"30s\n", " 30 seconds\r\n", "\"30s\"", "\xEF\xBB\xBF'30s'"})
        EXPECT_EQ(parse_time(text), TimeSpan{30s}) << text;
}

TEST(ParseTime, refuses_text_unless_each_number_has_a_smaller_unit_than_the_last) {
    for (const char* text : {"", " ", "s", ".s", "1h30", "1m1h", "1s1s", "-5s", "1h-5m", "5 parsecs", "infs",
                             "nans", "1M", "1e3s", "1e-05s", "1.5E+3ms"}) {
        EXPECT_TRUE(refusal_of_time(text).ends_with("is no time; expected one like 500ms, 30s, 5m, 1h30m"))
            << text;
    }
}

TEST(ParseTime, says_what_to_write_instead) {
    EXPECT_NE(refusal_of_time("30").find("needs a unit"), std::string::npos);
    EXPECT_TRUE(refusal_of_time("redis://:tops3cret@h").starts_with("kunci: a URL is no time"));
    EXPECT_TRUE(refusal_of_time("1month").ends_with("28d"));
    EXPECT_TRUE(refusal_of_time("2y").ends_with("365d"));
    EXPECT_TRUE(refusal_of_time("1,5s").ends_with("1.5s"));
    EXPECT_TRUE(refusal_of_time("\x1b[2J").starts_with("kunci: \"\\x1b[2J\" is no time"));
}

TEST(ParseTime, never_makes_a_negative_time_of_random_text) {
    const std::vector<std::string> parts{"0", "1", "9", ".", "-",   "e",   " ",
                                         "s", "m", "h", "w", "inf", "\xff"};
    std::mt19937 random{44};
    int accepted = 0;
    for (int round = 0; round < 100'000; ++round) {
        std::string text;
        for (std::size_t left = random() % 8; left > 0; --left) text += parts[random() % parts.size()];
        const auto time = kunci::detail::TimeParser{text}.parse();
        ASSERT_GE(time.value_or(TimeSpan{}), TimeSpan{}) << text;
        accepted += time ? 1 : 0;
    }
    EXPECT_GT(accepted, 1000);
}

}  // namespace
