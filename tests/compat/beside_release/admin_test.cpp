#include "both_versions.hpp"

#include <cstddef>
#include <set>
#include <sstream>
#include <string>

namespace kunci::test {
namespace {

TEST_P(Sharing, a_tenure_from_one_breaks_only_that_tenure_in_the_other) {
    for (const std::string key : {"exclusive", "shared"}) {
        const std::string arguments = key + ' ' + key + " wait";
        ASSERT_TRUE(one_.locks(arguments));
        const std::string ended = one_.ask("tenure " + key);
        EXPECT_EQ(one_.ask("unlock " + key), "true");
        ASSERT_TRUE(one_.locks(arguments));
        EXPECT_EQ(other_.ask("break " + key + " tenure=" + ended), "false");
        EXPECT_EQ(other_.ask("break " + key + " tenure=" + one_.ask("tenure " + key)), "true");
    }
}

TEST_P(Formats, a_broken_lock_is_released_before_it_is_free) {
    ASSERT_TRUE(other_.locks("k"));
    EXPECT_EQ(one_.ask("break k short_notice tenure=" + one_.ask("tenure k")), "true");
    EXPECT_EQ(redis({"GET", "lock:k"}), "released");
    EXPECT_EQ(ms_left("lock:k"), 1500);
    EXPECT_EQ(other_.ask("unlock k"), "false");
}

TEST_P(Formats, a_long_notice_is_a_token_with_a_label_and_runs_to_its_end) {
    ASSERT_TRUE(other_.locks("k"));
    EXPECT_EQ(one_.ask("break k long_notice tenure=" + one_.ask("tenure k")), "true");
    EXPECT_TRUE(matches(redis({"GET", "lock:k"}), "[0-9a-f]{32}/being broken"));
    EXPECT_EQ(other_.ask("break k tenure=" + other_.ask("tenure k")), "false");
    EXPECT_GE(ms_left("lock:k"), hour_ms);
}

TEST_P(Formats, the_default_notice_of_one_is_not_cut_short_by_a_break_of_the_other) {
    ASSERT_TRUE(other_.locks("k"));
    EXPECT_EQ(one_.ask("break k tenure=" + one_.ask("tenure k")), "true");
    EXPECT_TRUE(matches(redis({"GET", "lock:k"}), "[0-9a-f]{32}/being broken"));
    const auto notice = ms_left("lock:k");
    EXPECT_EQ(notice, 12'000);
    EXPECT_EQ(other_.ask("unlock k"), "false");
    static_cast<void>(other_.ask("break k tenure=" + other_.ask("tenure k")));
    EXPECT_GE(ms_left("lock:k"), notice);
}

TEST_P(Sharing, a_list_goes_on_with_the_cursor_of_the_other) {
    constexpr std::size_t locks = 100;
    for (std::size_t i = 0; i < locks; ++i) ASSERT_TRUE(one_.locks("k" + std::to_string(i)));
    std::set<std::string> names;
    std::string cursor;
    std::size_t pages = 0;
    while (cursor != "end") {
        std::istringstream page{(pages++ % 2 == 0 ? one_ : other_).ask("list k cursor=" + cursor)};
        page >> cursor;
        ASSERT_TRUE(matches(cursor, R"(end|(\d+-){5}\d+\.0\.0(\.\d+){4,5})")) << page.str();
        for (std::string name; page >> name;) names.insert(name);
        ASSERT_LT(pages, locks);
    }
    EXPECT_GT(pages, 2U);
    EXPECT_EQ(names.size(), locks);
}

}  // namespace
}  // namespace kunci::test
