#include <kunci/connection/server_info.hpp>

#include <gtest/gtest.h>

#include <optional>
#include <string_view>

namespace {

using kunci::info_field;

constexpr std::string_view info =
    "# Server\r\nredis_version:7.0.15\r\nrun_id:4f1c\r\nexecutable:/a:b\r\nconfig_file:\r\n\r\n"
    "# Clients\r\nconnected_clients:1";

TEST(ServerInfo, has_the_value_of_a_field_up_to_the_end_of_its_line) {
    EXPECT_EQ(info_field(info, "redis_version"), "7.0.15");
    EXPECT_EQ(info_field(info, "run_id"), "4f1c");
    EXPECT_EQ(info_field(info, "executable"), "/a:b");
    EXPECT_EQ(info_field(info, "config_file"), "");
    EXPECT_EQ(info_field(info, "connected_clients"), "1") << "behind an empty line, and without an end";
}

TEST(ServerInfo, has_no_field_that_is_only_a_part_of_a_line) {
    for (const std::string_view name :
         {"id", "run", "version", "clients", "4f1c", "# Server", "", "uptime"}) {
        EXPECT_EQ(info_field(info, name), std::nullopt) << name;
    }
    EXPECT_EQ(info_field("", "run_id"), std::nullopt);
    EXPECT_EQ(info_field("run_id", "run_id"), std::nullopt);
    EXPECT_EQ(info_field("run_id:4f1c\r", "run_id"), "4f1c\r") << "a line ends with both";
}

}  // namespace
