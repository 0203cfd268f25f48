#include <kunci/detail/process_label.hpp>
#include <kunci/detail/token_kind.hpp>

#include <gtest/gtest.h>

#include <limits>
#include <string>

namespace kunci::detail::process_label_test {

TEST(ProcessLabel, is_the_host_and_the_process) {
    EXPECT_EQ(process_label("web-3.example.com", 4711), "web-3.example.com:4711");
}

TEST(ProcessLabel, keeps_the_process_behind_a_host_that_is_too_long) {
    const std::string label = process_label(std::string(255, 'h'), std::numeric_limits<::pid_t>::max());
    EXPECT_EQ(label, std::string(64, 'h') + ":2147483647");
    EXPECT_EQ(label.size(), longest_process_label);
}

TEST(ProcessLabel, has_no_control_character_of_the_host) {
    EXPECT_EQ(process_label("web\t3\n", 1), "web 3 :1");
}

}  // namespace kunci::detail::process_label_test
