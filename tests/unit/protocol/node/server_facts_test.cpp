#include <kunci/engine/protocol/node/server_facts.hpp>

#include <gtest/gtest.h>

#include <cstdint>

namespace kunci::detail::protocol::server_facts_test {

class ServerFactsTest : public ::testing::Test {
  protected:
    bool is_news(std::uint64_t session) { return facts_.note({Reply::integer(1), session}); }
    bool needs_text_after(const char* error) {
        EXPECT_FALSE(facts_.note(Reply::error(error)));
        return facts_.needs_text();
    }

    ServerFacts facts_;
};

TEST_F(ServerFactsTest, report_each_new_session_once_but_not_the_first) {
    EXPECT_FALSE(is_news(1));
    EXPECT_TRUE(is_news(2));
    EXPECT_FALSE(is_news(2));
}

TEST_F(ServerFactsTest, learn_no_session_from_a_fault_an_error_or_an_unknown_origin) {
    is_news(1);
    EXPECT_FALSE(facts_.note(Fault::maybe_executed("connection reset")));
    EXPECT_FALSE(facts_.note({Reply::error("LOADING Redis is loading the dataset in memory"), 2}));
    EXPECT_FALSE(is_news(0));
    EXPECT_TRUE(is_news(2));
}

TEST_F(ServerFactsTest, report_the_first_session_of_one_of_several_nodes_that_was_down) {
    facts_.note_fault(Fault::not_sent(Errc::unreachable, "Connection refused"));
    EXPECT_TRUE(is_news(1));
    facts_.note_fault(Fault::not_sent(Errc::unreachable, "Connection refused"));
    EXPECT_FALSE(is_news(1));
}

TEST_F(ServerFactsTest, take_a_withdrawn_command_for_no_outage) {
    facts_.note_fault(Fault::not_sent(Errc::not_sent_in_time, "not needed any more"));
    EXPECT_FALSE(is_news(1));
}

TEST_F(ServerFactsTest, need_the_text_of_scripts_once_evalsha_is_refused) {
    EXPECT_FALSE(needs_text_after("NOSCRIPT No matching script. Please use EVAL."));
    EXPECT_TRUE(needs_text_after("ERR unknown command 'EVALSHA'"));
    EXPECT_TRUE(needs_text_after("OOM command not allowed"));
}

TEST_F(ServerFactsTest, give_evalsha_another_try_if_eval_is_denied_too) {
    EXPECT_TRUE(needs_text_after("NOPERM no permissions to run the 'evalsha' command"));
    EXPECT_FALSE(needs_text_after("NOPERM no permissions to run the 'eval' command"));
}

TEST_F(ServerFactsTest, give_evalsha_another_try_in_a_new_session) {
    ASSERT_TRUE(needs_text_after("ERR unknown command 'EVALSHA'"));
    is_news(1);
    EXPECT_TRUE(facts_.needs_text());
    is_news(2);
    EXPECT_FALSE(facts_.needs_text());
}

}  // namespace kunci::detail::protocol::server_facts_test
