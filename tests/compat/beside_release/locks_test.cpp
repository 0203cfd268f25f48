#include "both_versions.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST_P(Formats, a_lock_is_its_token_and_label) {
    const std::string token = one_.ask("lock k");
    EXPECT_TRUE(matches(token, "[0-9a-f]{32}/web-1"));
    EXPECT_EQ(redis({"GET", "lock:k"}), token);
    EXPECT_EQ(ms_left("lock:k"), hour_ms);
    EXPECT_EQ(other_.ask("refresh k token=" + token), "true");
    EXPECT_EQ(ms_left("lock:k"), 2 * hour_ms);
    EXPECT_EQ(other_.ask("release k token=" + token.substr(0, 32)), "false");
    EXPECT_EQ(other_.ask("release k token=" + token), "true");
    EXPECT_EQ(redis({"KEYS", "*"}), "");
}

TEST_P(Sharing, a_lock_keeps_the_other_out) {
    EXPECT_TRUE(matches(one_.ask("lock k label=ann/draft"), "[0-9a-f]{32}/ann/draft"));
    EXPECT_EQ(other_.ask("lock k"), "refused");
    EXPECT_EQ(other_.ask("lock k shared"), "refused");
    EXPECT_EQ(other_.ask("holders k"), "limit=1 reserved=0 kept=0 [ann/draft]");
    EXPECT_EQ(one_.ask("unlock k"), "true");
    EXPECT_TRUE(other_.locks("k wait"));
}

// A waiter polls slowly behind a token with that flag, and relies on the message.
TEST_P(Formats, only_a_guard_that_hands_over_has_the_notify_flag) {
    const auto has_flag = [&](const std::string& options) {
        // Random digits may look like the flag, so it takes three tokens.
        return std::ranges::all_of(std::string{"abc"}, [&](char key) {
            const std::string token = one_.ask("lock " + (key + options) + ' ' + options);
            return token.substr(0, 4) == token.substr(28, 4);
        });
    };
    EXPECT_TRUE(has_flag(""));
    EXPECT_FALSE(has_flag("polls"));
    EXPECT_FALSE(has_flag("hold_at_least=1800"));
}

TEST_P(Formats, an_early_release_leaves_a_word) {
    ASSERT_TRUE(one_.locks("k hold_at_least=1800"));
    EXPECT_EQ(one_.ask("unlock k"), "true");
    EXPECT_EQ(redis({"GET", "lock:k"}), "released");
    EXPECT_GT(ms_left("lock:k"), hour_ms / 4);
    EXPECT_EQ(other_.ask("lock k"), "refused");
    EXPECT_EQ(other_.ask("holders k"), "limit=1 reserved=0 kept=1");
}

TEST_P(Formats, a_fencing_counter_is_in_the_slot_of_its_lock_and_outlives_it) {
    for (const auto& [key, counter] : {std::pair<std::string, std::string>{"a", "fence:{lock:a}"},
                                       {"{a}b", "fence::lock:{a}b"},
                                       {"a}b", "fence:{1977}lock:a}b"}}) {
        ASSERT_TRUE(one_.locks(key + " fencing"));
        EXPECT_EQ(one_.ask("fencing " + key), std::to_string(start_ms * 1000));
        EXPECT_EQ(redis({"GET", counter}), std::to_string(start_ms * 1000));
        EXPECT_EQ(ms_left(counter) / hour_ms, 6);  // the ttl and the retention
    }
}

// The clock stands still, so only the counter can make it rise.
TEST_P(Sharing, fencing_tokens_rise) {
    ASSERT_TRUE(one_.locks("k fencing"));
    const std::string before = one_.ask("fencing k");
    EXPECT_EQ(one_.ask("unlock k"), "true");
    ASSERT_TRUE(other_.locks("k fencing wait"));
    EXPECT_GT(std::stoll(other_.ask("fencing k")), std::stoll(before));
}

TEST_P(Formats, a_store_keeps_a_mark_beside_its_value) {
    EXPECT_EQ(one_.ask("store stock fencing=41 value=12"), "12");
    EXPECT_EQ(redis({"MGET", "stock", "fenced:{stock}"}), "12\n41");
    EXPECT_EQ(ms_left("fenced:{stock}"), -1);
    EXPECT_TRUE(matches(other_.ask("store stock fencing=40 value=11"), "error: .*"));
    EXPECT_EQ(other_.ask("store stock fencing=42"), "12");
}

TEST_P(Formats, a_value_with_the_key_of_a_lock_stands_beside_it) {
    const std::string token = one_.ask("lock k fencing");
    const std::string request = "store lock:k fencing=" + one_.ask("fencing k");
    EXPECT_EQ(one_.ask(request + " value=12"), "12");
    EXPECT_EQ(redis({"MGET", "lock:k", "fenced-value:{lock:k}"}), token + "\n12");
    EXPECT_EQ(ms_left("fenced-value:{lock:k}"), -1);
    EXPECT_EQ(other_.ask(request), "12");
}

TEST_P(Formats, a_periodic_job_leaves_a_record_for_its_period) {
    const std::string record = "lock:k@kunci-next-run";
    EXPECT_EQ(one_.ask("job k"), "ran");
    EXPECT_EQ(redis({"KEYS", "*"}), record);
    EXPECT_TRUE(matches(redis({"GET", record}), "[0-9a-f]{32}/web-1"));
    EXPECT_EQ(ms_left(record), 99);  // a key also lives through the millisecond 0

    redis({"CONFIG", "RESETSTAT"});
    other_.write_line("job k");
    EXPECT_TRUE(poll_until([&] { return servers_.front().executed("pttl") >= 3; }, longest_wait));
    EXPECT_EQ(servers_.front().executed("set"), 0U);
    clock_.step(100ms);
    EXPECT_EQ(other_.answer(), "ran");
    EXPECT_TRUE(matches(redis({"GET", record}), "[0-9a-f]{32}/web-2"));
}

TEST_P(Formats, a_break_of_the_record_requests_a_run_which_removes_the_request) {
    const std::string record = "k@kunci-next-run";
    const std::string request = "lock:k@kunci-run-now";
    EXPECT_EQ(one_.ask("job k period=3600"), "ran");
    EXPECT_EQ(one_.ask("break " + record + " tenure=" + one_.ask("tenure " + record)), "true");
    EXPECT_EQ(redis({"KEYS", "*"}), request);
    EXPECT_EQ(redis({"GET", request}), "00000000000000000000000000000002/run requested");
    EXPECT_GT(ms_left(request), hour_ms / 2);  // as long as an instance may remember the record
    EXPECT_EQ(other_.ask("list k"), "end");

    EXPECT_EQ(other_.ask("job k period=3600"), "ran");
    EXPECT_EQ(redis({"KEYS", "*"}), "lock:" + record);
}

}  // namespace
}  // namespace kunci::test
