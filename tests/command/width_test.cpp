// `kunci status` and `kunci doctor` fit a terminal, and print whole lines anywhere else.
#include "../../examples/kunci/table.hpp"
#include "../../examples/kunci/terminal_width.hpp"
#include "fixtures.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <ctime>
#include <optional>
#include <sstream>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// Returns what `kunci` shows on a terminal of that width, without carriage returns.
std::string on_terminal(std::size_t columns, const RedisServer& server, Arguments arguments) {
    PseudoTerminal terminal;
    terminal.resize(columns);
    arguments.insert(arguments.end(), {"--operation-timeout", "10s"});
    EXPECT_EQ(terminal.run(server.url(), arguments).exit_code(), 0);
    std::string shown = terminal.shown();
    std::erase(shown, '\r');
    return shown;
}

void expect_to_fit(const std::string& text, std::size_t columns) {
    std::istringstream lines{text};
    for (std::string line; std::getline(lines, line);) EXPECT_LE(command::width(line), columns) << text;
}

std::string without_layout(std::string text) {
    std::erase_if(text, [](char each) { return each == ' ' || each == '\n'; });
    return text;
}

TEST(Wrapped, indents_further_lines_and_keeps_words_whole_where_it_can) {
    EXPECT_EQ(command::wrapped("bad  ", "one two three four five six", 23),
              "bad  one two three four\n     five six\n");
    EXPECT_EQ(command::wrapped("bad  ", "write redis://some-host:6379 now", 24),
              "bad  write\n  redis://some-host:6379\n     now\n");
    EXPECT_EQ(command::wrapped("a ", "日本語日本語日本語日本語", 19), "a\n  日本語日本語日本\n  語日本語\n");
}

TEST(Width, is_that_of_the_systems_tables) {
    EXPECT_EQ(command::width("（，）；！⏳"), 12U);
    EXPECT_EQ(command::width("ключ é"), 6U);
    EXPECT_EQ(command::width("e\u0301ｱ𝐀"), 3U) << "an accent has no width, and the other two are narrow";
}

TEST(OnTerminal, shows_the_server_of_an_empty_list_and_the_zone_of_a_time) {
    const RedisServer server;
    EXPECT_EQ(on_terminal(80, server, {"status"}),
              "no lock is held under \"lock:\" at 127.0.0.1:" + std::to_string(server.port()) + "/0\n");
    EXPECT_EQ(kunci_on(server, {"status"}).out, "no lock is held under \"lock:\"\n");
    ASSERT_EQ(kunci_on(server, {"run", "job", "--once-per=1h", "true"}).exit_code, 0);
    const std::time_t now = std::time(nullptr);
    std::tm local{};
    const std::string zone = std::string{' '} + ::localtime_r(&now, &local)->tm_zone + " on ";
    EXPECT_PRED2(contains, on_terminal(200, server, {"status", "job"}), zone);
    EXPECT_FALSE(contains(kunci_on(server, {"status", "job"}).out, zone));
}

TEST(Table, takes_more_lines_where_it_is_narrow) {
    const command::Table table{{{"KEY", "HOLDER", "STATE", "LIMIT"},
                                {"a", "web-1", "shared", "3"},
                                {"invoice:2027:00042", "web-2", "held", "-"},
                                {"b", "being edited by user 42", "held", "-"}}};
    const std::string whole =
        "KEY                 HOLDER                   STATE   LIMIT\n"
        "a                   web-1                    shared  3\n"
        "invoice:2027:00042  web-2                    held    -\n"
        "b                   being edited by user 42  held    -\n";
    EXPECT_EQ(table.text(std::nullopt), whole);
    EXPECT_EQ(table.text(58), whole);
    EXPECT_EQ(table.text(57),
              "KEY                 HOLDER  STATE   LIMIT\n"
              "a                   web-1   shared  3\n"
              "invoice:2027:00042  web-2   held    -\n"
              "b                   being edited by user 42\n"
              "                            held    -\n");
    EXPECT_EQ(table.text(23),
              "KEY  HOLDER  STATE\n"
              "a    web-1   shared\n"
              "  LIMIT: 3\n"
              "invoice:2027:00042\n"
              "     web-2   held\n"
              "b    being edited by\n"
              "     user 42\n"
              "             held\n");
}

class LongLocks : public ::testing::Test {
  protected:
    const std::string key_ = "tenant:4711:invoice:2027-01-02:00042:pdf";
    const std::string label_ = "being edited by user 42 on billing-7f9c8d6b5-x2x9z.prod.internal";
    const RedisServer server_;
    RedisLock locks_{server_.url(), {.operation_timeout = 10s, .label = label_}};
    const LockGuard exclusive_ = locks_.lock(key_, {.ttl = 1h, .fencing = true});
    const LockGuard permit_ = locks_.lock("exports", {.ttl = 1h, .limit = 3});
};

TEST_F(LongLocks, are_listed_within_any_width_with_whole_keys_and_labels) {
    ASSERT_EQ(kunci_on(server_, {"run", "nightly", "--once-per", "1d", "--label", label_, "true"}).exit_code,
              0);
    for (const std::size_t columns : {40U, 60U, 80U, 120U}) {
        const std::string shown = on_terminal(columns, server_, {"status"});
        expect_to_fit(shown, columns);
        for (const std::string& key : {key_, std::string{"exports"}, std::string{"nightly"}})
            EXPECT_PRED2(contains, shown, '\n' + key);
        for (const char* heading :
             {"FOR", "TIME LEFT", "STATE", "WAITERS", "LIMIT", "RESULT", "NEXT RUN FROM"})
            EXPECT_PRED2(contains, shown, heading);
        EXPECT_PRED2(contains, without_layout(shown), without_layout("exports" + label_));
        EXPECT_FALSE(contains(shown, "SINCE")) << shown;
    }
}

TEST_F(LongLocks, keep_a_key_in_one_piece_that_is_wider_than_the_terminal) {
    EXPECT_PRED2(contains, on_terminal(30, server_, {"status"}), '\n' + key_ + '\n');
    EXPECT_TRUE(on_terminal(30, server_, {"status", key_}).starts_with(key_ + ":\n  held\n"));
}

TEST_F(LongLocks, have_one_line_each_in_a_pipe_and_on_a_terminal_that_is_wide_or_tells_no_size) {
    const std::string piped =
        result_of(Program{{"status"}, {.url = server_.url(), .environment = {"COLUMNS=40"}}}).out;
    for (const std::string& table :
         {piped, on_terminal(200, server_, {"status"}), on_terminal(0, server_, {"status"})}) {
        expect_cells(table, key_, {{"HOLDER", label_}, {"STATE", "held"}, {"LIMIT", "-"}});
        expect_cells(table, "exports", {{"HOLDER", label_}, {"SINCE", "unknown"}, {"LIMIT", "3"}});
    }
}

TEST_F(LongLocks, are_described_within_the_width) {
    const std::string shown = on_terminal(60, server_, {"status", key_, "exports"});
    expect_to_fit(shown, 60);
    EXPECT_PRED2(contains, without_layout(shown), without_layout(key_ + ": held holder" + label_));
    EXPECT_PRED2(contains, kunci_on(server_, {"status", key_}).out,
                 "\n  holder              " + label_ + '\n');
}

TEST_F(LongLocks, follow_a_window_that_is_resized) {
    PseudoTerminal terminal;
    terminal.resize(200);
    const Program watch = terminal.run(server_.url(), {"status", "--watch", "--operation-timeout", "10s"});
    ASSERT_TRUE(poll_until([&] { return contains(terminal.shown(), key_ + "  "); }, 60s));
    terminal.resize(50);
    EXPECT_TRUE(poll_until([&] { return contains(terminal.shown(), key_ + "\r\n"); }, 60s))
        << terminal.shown();
}

TEST(Doctor, wraps_its_findings_on_a_terminal_and_nowhere_else) {
    const RedisServer server;
    const std::string piped = kunci_on(server, {"doctor"}).out;
    const std::size_t begin = piped.find("warn  persistence  ");
    ASSERT_NE(begin, std::string::npos) << piped;
    const std::string warning = piped.substr(begin, piped.find('\n', begin) - begin);
    EXPECT_TRUE(warning.ends_with("--hold-at-least)")) << warning;
    for (const std::size_t columns : {30U, 80U}) {
        const std::string shown = on_terminal(columns, server, {"doctor"});
        expect_to_fit(shown, columns);
        EXPECT_PRED2(contains, without_layout(shown), without_layout(warning));
    }
}

}  // namespace
}  // namespace kunci::test
