#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/redis/connect/server_age.hpp>
#include <kunci/engine/scripts/sha1.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

namespace kunci::detail::redis::server_age_test {

using namespace std::chrono_literals;

TEST(LeastUptime, is_the_age_that_a_server_has_for_certain) {
    EXPECT_EQ(least_uptime("# Server\r\nuptime_in_seconds:61\r\n"), 60s);
    EXPECT_EQ(least_uptime("server_time_usec:1799999999250000\r\nuptime_in_seconds:2\r\n"), 1250ms);
    EXPECT_EQ(least_uptime("server_time_usec:1799999999250000\r\nuptime_in_seconds:0\r\n"), 0s);
    EXPECT_EQ(least_uptime("server_time_usec:-5\r\nuptime_in_seconds:2\r\n"), 1s);
    EXPECT_EQ(least_uptime("uptime_in_seconds:-9223372036854775808\r\n"), 0s) << "its clock was set back";
    EXPECT_GT(least_uptime("uptime_in_seconds:9223372036854775807\r\n"), 24h * 365);
    EXPECT_EQ(least_uptime("uptime_in_seconds:61x\r\n"), std::nullopt);
}

class ServerAgeTest : public ::testing::Test {
  protected:
    /// Sends an acquire. Returns whether the question has gone before it.
    bool asks() {
        if (!age_.matters_for(set_) || !age_.question_before(set_)) return false;
        age_.note_asked(next_);
        return true;
    }
    void connect(const ServerAge::Start& start = {},
                 const ServerAge::Terms& terms = {.has_restart_grace = true}) {
        age_ = {terms, start, history_};
    }
    /// The next reply takes this long.
    void stall(Duration time) {
        now_ += time;
        waited_ = time;
    }
    Duration hear(const Reply& reply) {
        return age_.note_reply(next_++, reply, std::exchange(waited_, 0s), now_);
    }
    Duration hear_uptime(int seconds) {
        return hear(Reply::string("uptime_in_seconds:" + std::to_string(seconds) + "\r\n"));
    }
    Duration hear_grant() { return hear(Reply::status("OK")); }

    const protocol::LockCommands commands_{"lock:k", "token"};
    const Command set_ = commands_.set(30s);
    const Command refresh_ = commands_.refresh(scripts::Form::digest, 30s, std::nullopt);
    const Command release_ = commands_.release(scripts::Form::digest, std::nullopt);
    TimePoint now_{1h};
    Duration waited_{0};
    ServerAge::History history_;
    ServerAge age_{{.has_restart_grace = true}, {}, history_};
    std::uint64_t next_ = 0;
};

TEST_F(ServerAgeTest, asks_once_and_only_before_an_acquire) {
    for (const Command& each : {refresh_, release_, Command{"PING"}})
        EXPECT_FALSE(age_.question_before(each));
    EXPECT_TRUE(asks());
    EXPECT_FALSE(asks());
    EXPECT_FALSE(age_.is_settled());
    hear_uptime(3);
    EXPECT_TRUE(age_.is_settled());
    EXPECT_FALSE(asks());
}

TEST_F(ServerAgeTest, costs_nothing_until_a_late_first_acquire_which_still_gets_its_grace) {
    hear(Reply::integer(1));
    for (const Command& each : {refresh_, release_, Command{"PING"}}) EXPECT_FALSE(age_.matters_for(each));
    EXPECT_TRUE(age_.is_settled());
    hear(Reply::error("ERR syntax error"));
    EXPECT_TRUE(age_.is_settled());
    ASSERT_TRUE(asks());
    EXPECT_FALSE(age_.is_settled());
    hear_uptime(2);
    EXPECT_EQ(hear_grant(), 500ms);
}

TEST_F(ServerAgeTest, names_the_key_for_a_proxy_but_not_in_a_cluster) {
    EXPECT_EQ(age_.question_before(set_).value().routing_key(), "lock:k");
    connect({}, {.has_restart_grace = true, .is_cluster = true});
    const Command question = age_.question_before(set_).value();
    EXPECT_EQ(question.size(), 3U);
    EXPECT_EQ(question[2], "0");
    const auto digest = scripts::sha1_hex(question[1]);
    EXPECT_EQ(std::string(digest.begin(), digest.end()), scripts::server_info.sha1);
}

TEST_F(ServerAgeTest, gives_each_reply_the_rest_of_the_grace) {
    ASSERT_TRUE(asks());
    hear_uptime(2);
    EXPECT_EQ(hear_grant(), 500ms);
    now_ += 499ms;
    EXPECT_EQ(hear_grant(), 1ms);
    now_ += 1ms;
    EXPECT_EQ(hear_grant(), 0s);
    EXPECT_TRUE(age_.is_settled());
}

TEST_F(ServerAgeTest, takes_a_server_that_does_not_tell_its_age_for_an_old_one) {
    for (const Reply& answer : {Reply::string(""), Reply::integer(0), Reply::error("NOPERM no"),
                                Reply::error("ERR unknown command 'EVAL'")}) {
        connect();
        ASSERT_TRUE(asks());
        hear(answer);
        EXPECT_EQ(hear_grant(), 0s);
        EXPECT_TRUE(age_.is_settled());
    }
}

TEST_F(ServerAgeTest, asks_again_after_an_error_that_passes) {
    ASSERT_TRUE(asks());
    hear(Reply::error("BUSY Redis is busy running a script"));
    ASSERT_TRUE(asks());
    hear_uptime(60);
    hear(Reply::error("OOM command not allowed"));
    EXPECT_FALSE(asks()) << "that has answered another command";
}

TEST_F(ServerAgeTest, asks_again_when_a_proxy_has_missed_its_server) {
    ASSERT_TRUE(asks());
    hear_uptime(60);
    hear(Reply::error("ERR Connection refused"));
    ASSERT_TRUE(asks());
    hear_uptime(0);
    EXPECT_EQ(hear_grant(), 1500ms);
}

TEST_F(ServerAgeTest, counts_the_grace_from_the_first_reply_after_the_server_was_seen_loading) {
    hear(Reply::error("LOADING Redis is loading the dataset in memory"));
    now_ += 5s;
    ASSERT_TRUE(asks());
    hear_uptime(600);
    now_ += 100ms;
    EXPECT_EQ(hear_grant(), 1400ms);
}

TEST_F(ServerAgeTest, counts_the_grace_from_the_end_of_an_outage_if_the_server_is_new) {
    for (const auto& [uptime, grace] : {std::pair{10, 1400ms}, {62, 0ms}}) {
        connect({.follows_outage = true});
        ASSERT_TRUE(asks());
        now_ += 700ms;  // the kernel of a stalled server accepts connections
        hear_uptime(uptime);
        now_ += 100ms;
        EXPECT_EQ(hear_grant(), grace);
    }
}

TEST_F(ServerAgeTest, gives_no_second_grace_to_a_new_server_that_has_only_stalled) {
    const auto grace_after_outage = [&](const std::string& run_id) {
        connect({.follows_outage = true});
        EXPECT_TRUE(asks());
        hear(Reply::string("run_id:" + run_id + "\r\nuptime_in_seconds:10\r\n"));
        return hear_grant();
    };
    EXPECT_EQ(grace_after_outage("first"), 1500ms);
    now_ += 5s;
    EXPECT_EQ(grace_after_outage("first"), 1500ms) << "it was not reached for a whole grace";
    now_ += 1500ms;
    EXPECT_EQ(hear_grant(), 0ms);
    EXPECT_EQ(grace_after_outage("first"), 0ms);
    EXPECT_EQ(grace_after_outage("second"), 1500ms);
}

TEST_F(ServerAgeTest, gives_no_second_grace_if_the_login_has_told_the_run_id) {
    const TimePoint started_by = now_ - 10s;
    connect({.started_by = started_by, .run_id = 1});
    EXPECT_EQ(hear_grant(), 0ms);
    connect({.started_by = started_by, .run_id = 1, .follows_outage = true});
    EXPECT_EQ(hear_grant(), 0ms);
    connect({.started_by = started_by, .run_id = 3, .follows_outage = true});
    EXPECT_EQ(hear_grant(), 1500ms);
}

TEST_F(ServerAgeTest, begins_the_grace_again_after_a_stall_in_it) {
    ASSERT_TRUE(asks());
    hear_uptime(0);
    stall(100ms);
    EXPECT_EQ(hear_grant(), 1400ms);
    now_ += 1500ms;  // the call was put off, and is the first to meet the stall
    stall(300ms);
    EXPECT_EQ(hear_grant(), 1500ms);
    now_ += 500ms;
    connect();
    ASSERT_TRUE(asks());
    hear_uptime(3);
    EXPECT_EQ(hear_grant(), 1000ms) << "a new session knows of it too";
}

TEST_F(ServerAgeTest, counts_a_stall_that_has_ended_a_session_before_the_age_was_known) {
    connect({.waits_since = now_ - 3s});
    hear(Reply::integer(1));
    now_ += 100ms;
    ASSERT_TRUE(asks());
    hear_uptime(4);
    EXPECT_EQ(hear_grant(), 1400ms);
}

TEST_F(ServerAgeTest, lets_the_grace_end_although_each_reply_is_slow) {
    const TimePoint start = now_;
    ASSERT_TRUE(asks());
    hear_uptime(0);
    while (!age_.is_settled() && now_ - start < 1min) {
        stall(300ms);
        hear_grant();
    }
    EXPECT_EQ(now_ - start, 3600ms);
}

TEST_F(ServerAgeTest, counts_the_grace_of_a_cluster_from_when_its_master_serves_keys) {
    connect({}, {.has_restart_grace = true, .is_cluster = true});
    ASSERT_TRUE(asks());
    hear_uptime(4);
    EXPECT_EQ(hear_grant(), 600ms);
}

TEST_F(ServerAgeTest, lets_only_refreshes_and_releases_pass_before_min_uptime) {
    connect({.started_by = now_ - 59999ms}, {.has_restart_grace = true, .min_uptime = 60s});
    EXPECT_EQ(age_.refusal_of(set_, now_),
              "it has been up for 59 s, and has no vote before 60 s (min_uptime)");
    EXPECT_TRUE(age_.refusal_of(commands_.claim(scripts::Form::digest, 30s), now_));
    EXPECT_FALSE(age_.refusal_of(refresh_, now_));
    EXPECT_FALSE(age_.refusal_of(release_, now_));
    hear(Reply::integer(1));
    EXPECT_FALSE(age_.is_settled());
    now_ += 1ms;
    EXPECT_FALSE(age_.refusal_of(set_, now_));
    EXPECT_FALSE(asks()) << "the login has done so";
    hear_grant();
    EXPECT_TRUE(age_.is_settled());
}

TEST_F(ServerAgeTest, has_no_grace_if_that_is_switched_off) {
    connect({.started_by = now_ - 1s}, {.min_uptime = 1s});
    hear(Reply::error("LOADING Redis is loading the dataset in memory"));
    EXPECT_FALSE(asks());
    EXPECT_EQ(hear_grant(), 0s);
}

}  // namespace kunci::detail::redis::server_age_test
