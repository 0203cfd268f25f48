// How keys appear in messages: as they were typed, but never in a way that a terminal would obey.
#include <kunci/detail/printable.hpp>

#include <gtest/gtest.h>

#include <cstddef>
#include <random>
#include <string>

namespace {

using kunci::detail::escaped;
using kunci::detail::printable;

TEST(Printable, keeps_the_letters_of_every_script) {
    EXPECT_EQ(printable("lock:ключ-鍵-🔑-é"), "\"lock:ключ-鍵-🔑-é\"");
}

TEST(Printable, escapes_what_a_terminal_would_obey) {
    EXPECT_EQ(escaped("a\x1b[2J\r\n\x7f"), R"(a\x1b[2J\x0d\x0a\x7f)");
    EXPECT_EQ(escaped("\xc2\x9b"), R"(\xc2\x9b)");  // the 8-bit form of ESC [
    const std::string right_to_left{'\xe2', '\x80', '\xae'};
    EXPECT_EQ(escaped(right_to_left), R"(\xe2\x80\xae)");
    EXPECT_EQ(printable("\"\\"), R"("\x22\x5c")");
}

TEST(Printable, escapes_invalid_utf8) {
    EXPECT_EQ(escaped("\xff\x80"), R"(\xff\x80)");
    EXPECT_EQ(escaped("\xd0"), R"(\xd0)");                          // cut off
    EXPECT_EQ(escaped("\xe0\x81\x81"), R"(\xe0\x81\x81)");          // "A", overlong
    EXPECT_EQ(escaped("\xed\xa0\x80"), R"(\xed\xa0\x80)");          // a surrogate
    EXPECT_EQ(escaped("\xf4\x90\x80\x80"), R"(\xf4\x90\x80\x80)");  // beyond U+10FFFF
}

TEST(Printable, truncates_between_two_characters) {
    const std::string begin = std::string(79, 'a') + "鍵";
    EXPECT_EQ(printable(begin + "b"), '"' + begin + "\"...");
    EXPECT_EQ(printable(begin), '"' + begin + '"');
}

TEST(Printable, loses_no_byte_of_random_keys_and_leaves_nothing_to_escape) {
    const auto unescaped = [](std::string text) {
        for (std::size_t at = 0; (at = text.find('\\', at)) != std::string::npos; ++at) {
            text.replace(at, 4, 1, static_cast<char>(std::stoi(text.substr(at + 2, 2), nullptr, 16)));
        }
        return text;
    };
    std::mt19937 random{44};
    for (int round = 0; round < 20'000; ++round) {
        std::string key(random() % 8, '\0');
        for (char& each : key) each = static_cast<char>(random());
        const std::string safe = escaped(key, "\\");
        ASSERT_EQ(unescaped(safe), key);
        ASSERT_EQ(escaped(safe), safe);
    }
}

}  // namespace
