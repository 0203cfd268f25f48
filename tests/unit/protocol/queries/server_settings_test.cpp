#include <kunci/engine/protocol/queries/server_settings.hpp>

#include "support/mentions.hpp"

#include <gtest/gtest.h>

#include <chrono>

namespace kunci::detail::protocol::server_settings_test {

using namespace std::chrono_literals;
using test::mentions;

class ServerSettingsTest : public ::testing::Test {
  protected:
    void answer(const Outcome& outcome) {
        ASSERT_TRUE(settings_.begin_asking(0, "k", TimePoint::min()));
        settings_.note_answer(0, "host:1/0", outcome, now_);
    }

    const TimePoint now_{1h};
    const Verdict missing_{.answer = Verdict::Answer::no};
    const Verdict unreachable_{.answer = Verdict::Answer::failed};
    ServerSettings settings_;
};

TEST_F(ServerSettingsTest, are_asked_for_once_and_again_after_a_reconnect) {
    answer(Reply::string(""));
    EXPECT_FALSE(settings_.begin_asking(0, "k", now_));
    EXPECT_EQ(settings_.all_known_at(1), now_);
    EXPECT_EQ(settings_.all_known_at(2), TimePoint::min());
    EXPECT_TRUE(settings_.begin_asking(1, "k", now_));
    EXPECT_FALSE(settings_.begin_asking(1, "k", now_)) << "that question is in flight";
    EXPECT_TRUE(settings_.begin_asking(0, "k", now_ + 1ms));
}

TEST_F(ServerSettingsTest, are_asked_for_again_only_if_the_question_was_not_executed) {
    answer(Fault::not_sent(Errc::unreachable, "Connection refused"));
    answer(Reply::error("LOADING Redis is loading the dataset in memory"));
    answer(Fault::maybe_executed("connection reset"));
    EXPECT_FALSE(settings_.begin_asking(0, "k", now_ + 1s));
}

TEST_F(ServerSettingsTest, take_an_error_for_no_policy) {
    answer(Reply::error("ERR unknown command"));
    EXPECT_TRUE(settings_.take_warnings().empty());
    EXPECT_EQ(settings_.likely_cause_of_loss(0, missing_, 30s), "");
}

TEST_F(ServerSettingsTest, are_read_from_a_plain_info_if_no_script_may_call_that) {
    answer(Reply::integer(0));
    answer(Reply::string("maxmemory:0\r\nmaxmemory_policy:volatile-lru\r\n"));
    EXPECT_TRUE(settings_.take_warnings().empty());
    ASSERT_TRUE(settings_.begin_asking(0, "k", now_ + 1ms));
    settings_.note_answer(0, "host:1/0", Reply::string("maxmemory_policy:volatile-lru\r\n"), now_);
    EXPECT_TRUE(mentions(settings_.take_warnings().at(0).words, "volatile-lru"));
}

TEST_F(ServerSettingsTest, blame_eviction_only_for_a_missing_key) {
    answer(Reply::string("allkeys-lru"));
    const auto warnings = settings_.take_warnings();
    ASSERT_EQ(warnings.size(), 1U);
    EXPECT_EQ(warnings[0].address, "host:1/0");
    EXPECT_TRUE(mentions(settings_.likely_cause_of_loss(0, missing_, 30s), "allkeys-lru"));
    EXPECT_EQ(settings_.likely_cause_of_loss(1, missing_, 30s), "") << "that is another master";
    EXPECT_EQ(settings_.likely_cause_of_loss(0, unreachable_, 30s), "");
}

TEST_F(ServerSettingsTest, blame_slow_sentinels_only_for_an_outage_and_a_short_ttl) {
    answer(Reply::string(""));
    settings_.note_failover_delay(30s);
    settings_.warn_of_failover(65s);
    EXPECT_TRUE(settings_.take_warnings().empty());
    settings_.warn_of_failover(30s);
    settings_.warn_of_failover(20s);
    const auto warnings = settings_.take_warnings();
    ASSERT_EQ(warnings.size(), 1U);
    EXPECT_TRUE(mentions(warnings[0].words, "use a ttl of 99000 ms"));
    EXPECT_TRUE(mentions(settings_.likely_cause_of_loss(0, unreachable_, 30s), "down-after-milliseconds"));
    // Its lease is 56.7 s. Less 21 s before a refresh and 3.15 s before a retry, that is under the 33 s of a failover.
    EXPECT_NE(settings_.likely_cause_of_loss(0, unreachable_, 63s), "");
    EXPECT_EQ(settings_.likely_cause_of_loss(0, unreachable_, 65s), "");
    EXPECT_EQ(settings_.likely_cause_of_loss(0, missing_, 30s), "");
}

TEST_F(ServerSettingsTest, judge_a_ttl_by_the_drift_factor_of_the_client) {
    const auto blames_failover = [this](double drift_factor, Duration ttl) {
        ServerSettings settings{drift_factor};
        settings.note_failover_delay(30s);
        return !settings.likely_cause_of_loss(0, unreachable_, ttl).empty();
    };
    EXPECT_FALSE(blames_failover(0.01, 56s));
    EXPECT_TRUE(blames_failover(0.16, 70s));
    EXPECT_TRUE(blames_failover(0.99, 10min));
}

}  // namespace kunci::detail::protocol::server_settings_test
