#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/observer.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace kunci {
namespace {

constexpr auto groups = {Errc::unreachable, Errc::maybe_executed, Errc::server_refused, Errc::not_permitted,
                         Errc::misconfigured};

/// Every value with a message of its own: an enumeration cannot be asked for its values.
std::vector<Errc> every_errc() {
    std::vector<Errc> found;
    for (int value = 1; value < 200; ++value) {
        const auto code = static_cast<Errc>(value);
        if (make_error_code(code).message() != "unknown kunci error") found.push_back(code);
    }
    return found;
}

TEST(Errc, has_a_message_of_its_own_for_every_value) {
    std::set<std::string> messages;
    for (const auto code : every_errc()) messages.insert(make_error_code(code).message());
    EXPECT_EQ(messages.size(), every_errc().size());
    EXPECT_EQ(messages.size(), 40U);
}

TEST(Errc, has_a_name_of_its_own_for_every_value) {
    std::set<std::string_view> names;
    for (const auto code : every_errc()) names.insert(to_string(code));
    EXPECT_EQ(names.size(), every_errc().size());
    static_assert(to_string(Errc::too_young) == "too_young");
    EXPECT_EQ(to_string(Errc{}), "unknown");  // NOLINT(bugprone-invalid-enum-default-initialization)
}

TEST(Errc, compares_as_itself_and_as_its_group_and_as_nothing_else) {
    for (const auto code : every_errc()) {
        for (const auto asked : every_errc()) {
            const bool expected = asked == code || asked == group_of(code);
            EXPECT_EQ(make_error_code(code) == asked, expected)
                << make_error_code(code).message() << " / " << make_error_code(asked).message();
        }
    }
}

TEST(Errc, cancelled_and_nothing_else_equals_the_standards_operation_canceled) {
    for (const auto code : every_errc()) {
        EXPECT_EQ(make_error_code(code) == std::errc::operation_canceled, code == Errc::cancelled);
        EXPECT_EQ(std::make_error_code(std::errc::operation_canceled) == code, code == Errc::cancelled);
        EXPECT_NE(std::make_error_code(std::errc::timed_out), code);
    }
    EXPECT_NE(make_error_code(Errc::cancelled), std::errc::no_such_file_or_directory) << "both are number 2";
}

TEST(Errc, is_in_a_group_unless_it_is_about_the_lock_itself) {
    for (const auto code : every_errc()) {
        const bool in_group = std::ranges::find(groups, group_of(code)) != groups.end();
        const bool alone = code == Errc::lock_held || code == Errc::cancelled || code == Errc::lease_lost ||
                           code == Errc::fenced_out || code == Errc::would_deadlock;
        EXPECT_NE(in_group, alone) << make_error_code(code).message();
        EXPECT_EQ(group_of(group_of(code)), group_of(code));
    }
}

TEST(Errc, is_no_error_of_the_operating_system) {
    EXPECT_FALSE(std::error_code(static_cast<int>(Errc::connection_refused), std::generic_category()) ==
                 Errc::connection_refused);
    EXPECT_FALSE(make_error_code(Errc::connection_refused) == std::errc::connection_refused);
    EXPECT_FALSE(std::error_code{} == Errc::lock_held);
}

TEST(Error, tells_its_errc) {
    const ConnectionError error{Errc::no_descriptors, "kunci: cannot acquire \"k\""};
    EXPECT_EQ(error.errc(), Errc::no_descriptors);
    EXPECT_TRUE(error.code() == Errc::unreachable);
    EXPECT_FALSE(error.code() == Errc::maybe_executed);
}

TEST(Error, adds_to_its_reason_only_whether_a_command_was_executed) {
    EXPECT_STREQ(Error(Errc::no_answer, "it is late.").what(),
                 "it is late; the command may have been executed");
    EXPECT_STREQ(Error(Errc::connection_refused, "it is down").what(), "it is down; nothing was executed");
    const std::system_error sliced = Error{Errc::read_only, "READONLY"};  // NOLINT(cppcoreguidelines-slicing)
    EXPECT_STREQ(sliced.what(), "READONLY");
    EXPECT_EQ(sliced.code(), Errc::read_only);
}

TEST(Error, without_a_reason_has_the_message_of_its_code) {
    for (const auto code : every_errc()) EXPECT_EQ(Error(code, "").what(), make_error_code(code).message());
}

TEST(Event, has_a_name_of_its_own_for_every_kind) {
    std::set<std::string_view> names;
    for (int kind = 0; kind < 100; ++kind) names.insert(to_string(static_cast<Event::Kind>(kind)));
    EXPECT_EQ(names.erase("unknown"), 1U);
    EXPECT_EQ(names.size(), 14U);
    static_assert(to_string(Event::Kind::refresh_failed) == "refresh_failed");
}

TEST(Event, names_its_error_and_counts_neither_a_busy_lock_nor_a_cancellation_as_one) {
    EXPECT_FALSE(Event{}.is_error());
    EXPECT_EQ(Event{}.error_name(), "");
    for (const auto code : every_errc()) {
        const Event event{.error = make_error_code(code)};
        EXPECT_EQ(event.error_name(), to_string(code));
        EXPECT_EQ(event.is_error(), code != Errc::lock_held && code != Errc::cancelled) << to_string(code);
    }
}

}  // namespace
}  // namespace kunci
