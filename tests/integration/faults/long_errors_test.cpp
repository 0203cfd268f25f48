// A server's error of any size gives a short message, and the cut shows no part of a secret.
#include <kunci/hiredis.hpp>

#include "support/outcomes.hpp"
#include "support/recording_observer.hpp"
#include "support/redis_server.hpp"
#include "support/scripted_server.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <string>

namespace kunci::test::long_errors_test {

using namespace std::chrono_literals;

constexpr std::size_t longest = 8192;
const std::string mark = "... (cut at 8192 bytes)";

TEST(LongError, of_a_server_is_cut_between_two_characters) {
    const RedisServer server;
    HiredisConnection connection{"redis://127.0.0.1:" + std::to_string(server.port())};
    const std::string euro = "\xE2\x82\xAC";
    const Outcome outcome =
        run(connection, {"EVAL", "return {err = 'ERR ' .. string.rep(ARGV[1], 1000000)}", "0", euro});
    std::string expected = "ERR ";
    while (expected.size() + euro.size() <= longest) expected += euro;
    EXPECT_EQ(text(outcome), expected + mark);
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST(LongError, is_whole_up_to_the_limit_and_is_not_cut_again_elsewhere) {
    EXPECT_EQ(Reply::error(std::string(longest, 'x')).text(), std::string(longest, 'x'));
    const Reply cut = Reply::error(std::string(longest - 2, 'x') + "\xE2\x82\xAC");
    EXPECT_EQ(cut.text(), std::string(longest - 2, 'x') + mark);
    EXPECT_EQ(Reply::error(cut.text() + " (a hint)"), cut);
}

TEST(LongError, of_a_login_shows_no_part_of_the_password) {
    const std::string password = "open sesame open";  // its end looks like its beginning
    for (std::size_t kept = 1; kept <= password.size(); ++kept) {
        const std::string words(longest - kept, 'x');
        const ScriptedServer server{
            {ScriptedServer::answer(password, '-' + words + password + " is wrong\r\n")}};
        HiredisConnection connection{"redis://:open%20sesame%20open@127.0.0.1:" +
                                     std::to_string(server.port())};
        const Outcome outcome = run(connection, {"PING"});
        ASSERT_FALSE(outcome.has_reply());
        const std::string shown = words + (kept == password.size() ? "***" : "");
        EXPECT_TRUE(outcome.fault().message.ends_with("AUTH: " + shown + mark)) << kept;
        EXPECT_TRUE(outcome.fault().code_word == shown + "...") << kept;
    }
}

/// Answers SET with one long word, of which the first `kept` bytes of the token are within the limit.
struct QuotingConnection {
    std::size_t kept;

    [[nodiscard]] Outcome execute(const Command& command, Deadline /*deadline*/) const {
        if (command.name() != "SET") return Reply::integer(0);
        return Reply::error(std::string(longest - kept, 'x').append(command.arguments()[2]) +
                            std::string(1'000'000, 'y'));
    }
};

TEST(LongError, of_an_own_connection_shows_no_part_of_the_token_in_the_exception_or_an_event) {
    for (const std::size_t kept : {1U, 20U, 32U, 38U}) {
        RecordingObserver observer;
        DistributedLock locks{QuotingConnection{kept},
                              {.operation_timeout = 1min, .label = "two words", .observer = &observer}};
        const auto error = thrown_by<ServerError>([&] { static_cast<void>(locks.lock("k")); });
        const std::string words(longest - kept, 'x');
        EXPECT_TRUE(contains(error.what(), words + mark)) << kept;
        EXPECT_LT(std::string{error.what()}.size(), 2 * longest);
        EXPECT_TRUE(error.code_word() == words + "...") << kept;
        ASSERT_TRUE(observer.await(Event::Kind::failed));
        for (const auto& each : observer.seen()) {
            if (each.event.kind != Event::Kind::failed) continue;
            EXPECT_TRUE(contains(each.detail, words + mark)) << kept;
        }
    }
}

}  // namespace kunci::test::long_errors_test
