#include <kunci/engine/protocol/queries/fenced_call.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::detail::protocol::fenced_call_test {

using namespace std::chrono_literals;
using test::LeaseScript;

FencedCall a_read(Duration idle_for = 0s) {
    return {"k", std::nullopt, FencingToken{7}, idle_for};
}
FencedCall a_write(Duration idle_for = 0s) {
    return {"k", "v", FencingToken{7}, idle_for};
}

/// Returns the names of the commands that `call` sends if they have these outcomes. Adds "..." if it goes on.
std::string sent_by(FencedCall call, const std::vector<Outcome>& outcomes, bool has_time = true) {
    std::string names;
    for (const Outcome& outcome : outcomes) {
        if (call.is_over()) break;
        names += (names.empty() ? "" : " ") + std::string{call.command()[0]};
        call.on_outcome(outcome, has_time);
    }
    return call.is_over() ? names : names + "...";
}

/// Returns the exception of a write that has this outcome.
template <typename Thrown>
Thrown thrown_after(const Outcome& outcome) {
    FencedCall call = a_write();
    call.on_outcome(outcome, true);
    EXPECT_FALSE(call.has_succeeded());
    try {
        call.fail([](std::size_t) { return "a"; });
    } catch (const Thrown& error) {
        return error;
    }
}

TEST(FencedCallTest, refuses_a_token_that_is_empty_or_too_large) {
    EXPECT_THROW(FencedCall("k", "v", FencingToken{}, 0s), FencedOut);
    EXPECT_THROW(FencedCall("k", "v", FencingToken{FencingToken::largest + 1}, 0s), std::invalid_argument);
    EXPECT_NO_THROW(FencedCall("k", "v", FencingToken{FencingToken::largest}, 0s));
}

TEST(FencedCallTest, a_write_succeeds_with_a_reply_that_has_no_value) {
    FencedCall call = a_write();
    call.on_outcome(Reply::array({Reply::integer(1)}), true);
    ASSERT_TRUE(call.is_over());
    EXPECT_TRUE(call.has_succeeded());
}

TEST(FencedCallTest, tells_an_empty_value_from_a_missing_one) {
    for (const bool exists : {true, false}) {
        FencedCall call = a_read();
        call.on_outcome(Reply::array({Reply::integer(1), exists ? Reply::string("") : Reply::nil()}), true);
        ASSERT_TRUE(call.has_succeeded());
        EXPECT_EQ(call.value().has_value(), exists);
    }
}

TEST(FencedCallTest, repeats_only_a_read_whose_reply_was_lost_and_only_once_and_in_time) {
    const std::vector<Outcome> lost(3, LeaseScript::maybe_executed());
    EXPECT_EQ(sent_by(a_read(), lost), "EVALSHA EVALSHA");
    EXPECT_EQ(sent_by(a_read(), lost, false), "EVALSHA");
    EXPECT_EQ(sent_by(a_read(), {LeaseScript::unreachable()}), "EVALSHA");
    EXPECT_EQ(sent_by(a_write(), lost), "EVALSHA");
}

TEST(FencedCallTest, pings_only_before_a_write_on_an_idle_connection) {
    const std::vector<Outcome> down(3, LeaseScript::unreachable());
    EXPECT_EQ(sent_by(a_write(1001ms), down), "PING EVALSHA");
    EXPECT_EQ(sent_by(a_write(1s), down), "EVALSHA");
    EXPECT_EQ(sent_by(a_read(1h), down), "EVALSHA");
}

TEST(FencedCallTest, sends_the_text_of_the_script_once) {
    EXPECT_EQ(sent_by(a_write(), {3, LeaseScript::no_script()}), "EVALSHA EVAL");
}

TEST(FencedCallTest, tries_once_with_fewer_keys_if_the_acl_denies_a_key) {
    const Outcome denied = LeaseScript::error("NOPERM No permissions to access a key");
    FencedCall call = a_write();
    EXPECT_TRUE(test::line_of(call.command()).ends_with(" 4 k fenced:{k} fence:{k} fenced-value:{k} 7 v"));
    call.on_outcome(denied, true);
    EXPECT_TRUE(test::line_of(call.command()).ends_with(" 2 k fenced:{k} 7 v"));
    EXPECT_EQ(sent_by(call, {denied}), "EVALSHA");
    EXPECT_EQ(sent_by(a_write(), {LeaseScript::error("NOPERM no permissions to run the 'set' command")}),
              "EVALSHA");
}

TEST(FencedCallTest, names_the_newer_token_that_has_fenced_it_out) {
    const auto error = thrown_after<FencedOut>(Reply::array({Reply::integer(0), Reply::string("9")}));
    EXPECT_EQ(error.newest(), FencingToken{9});
    EXPECT_NE(std::string{error.what()}.find("with token 7, since 9 has been here"), std::string::npos);
}

TEST(FencedCallTest, throws_the_exception_that_fits_any_other_failure) {
    EXPECT_EQ(thrown_after<ConnectionError>(LeaseScript::maybe_executed()).errc(), Errc::maybe_executed);
    EXPECT_EQ(thrown_after<ServerError>(LeaseScript::error("READONLY a replica")).errc(), Errc::read_only);
    EXPECT_EQ(thrown_after<ServerError>(Reply::array({Reply::integer(0)})).errc(), Errc::misconfigured);
}

}  // namespace kunci::detail::protocol::fenced_call_test
