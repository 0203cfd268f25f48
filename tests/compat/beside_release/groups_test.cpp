#include "both_versions.hpp"

#include <chrono>
#include <cstdint>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST_P(Formats, a_group_is_a_sorted_set) {
    const auto score = [&](const std::string& member) {
        return std::stoll(redis({"ZSCORE", "lock:k", member}));
    };
    const std::string token = one_.ask("lock k limit=3 fencing lock_delay=3600");
    const std::string fencing = one_.ask("fencing k");
    EXPECT_TRUE(matches(token, R"(([0-9a-f]{4})[0-9a-f]{24}\1\*3/web-1)"));
    EXPECT_EQ(redis({"ZCARD", "lock:k"}), "4");
    EXPECT_EQ(score(token), start_ms + 2 * hour_ms);
    EXPECT_EQ(score('@' + token), start_ms - (std::int64_t{1} << 43));
    EXPECT_EQ(score('#' + token), 3 - (std::int64_t{1} << 31));
    EXPECT_EQ(score(fencing), 0);
    EXPECT_EQ(redis({"GET", "fence:{lock:k}"}), fencing);
    EXPECT_EQ(ms_left("lock:k"), 2 * hour_ms);

    EXPECT_TRUE(matches(other_.ask("lock k shared fencing label=bob"), R"([0-9a-f]{32}\*/bob)"));
    EXPECT_EQ(other_.ask("fencing k"), fencing);
    EXPECT_EQ(other_.ask("unlock k"), "true");
    clock_.step(1h);
    EXPECT_EQ(other_.ask("refresh k token=" + token), "true");
    EXPECT_EQ(score(token), start_ms + 3 * hour_ms);
    EXPECT_EQ(other_.ask("release k token=" + token), "true");
    EXPECT_EQ(redis({"EXISTS", "lock:k"}), "0");
}

TEST_P(Sharing, readers_share_a_lock_and_let_a_writer_in_when_both_have_left) {
    Party writer{GetParam().other, urls_, "web-3"};
    ASSERT_TRUE(one_.locks("k shared"));
    ASSERT_TRUE(other_.locks("k shared"));
    EXPECT_EQ(other_.ask("unlock k"), "true");
    EXPECT_EQ(writer.ask("lock k"), "refused");
    queue_up(writer, "k");
    EXPECT_EQ(one_.ask("unlock k"), "true");
    EXPECT_TRUE(writer.is_granted());
}

TEST_P(Formats, holders_reservations_and_kept_places_count_until_their_end) {
    Party waiter{GetParam().other, urls_, "web-3"};
    ASSERT_TRUE(one_.locks("k"));
    const std::string name = queue_up(waiter, "k limit=3");
    waiter.pause();
    EXPECT_EQ(one_.ask("unlock k"), "true");
    // The next that comes turns the reservation into a member of a group.
    const std::string token = one_.ask("lock k limit=3 hold_at_least=1800 wait");
    EXPECT_EQ(one_.ask("unlock k"), "true");
    ASSERT_TRUE(one_.locks("k limit=3"));
    EXPECT_EQ(redis({"ZRANGEBYSCORE", "lock:k", "1", std::to_string(start_ms + hour_ms / 2)}),
              name.substr(16) + '\n' + digest_of(token) + "*3/released");
    EXPECT_EQ(other_.ask("holders k"), "limit=3 reserved=1 kept=1 [web-1]");
    EXPECT_EQ(other_.ask("lock k shared"), "refused");

    waiter.resume();
    EXPECT_TRUE(waiter.is_granted());
    clock_.step(30min);
    EXPECT_TRUE(other_.locks("k shared"));
}

TEST_P(Formats, a_refused_writer_makes_gaps_wanted) {
    const auto leaves_intent = [&] {
        EXPECT_EQ(one_.ask("lock k"), "refused");
        return redis({"ZSCORE", "lock:k", "!writer"}) == "-4294967296";
    };
    Party second{GetParam().other, urls_, "web-3"};
    ASSERT_TRUE(other_.locks("k limit=2"));
    ASSERT_TRUE(poll_until(leaves_intent, longest_wait));
    EXPECT_EQ(ms_left("lock:k"), hour_ms);
    EXPECT_EQ(other_.ask("holders k"), "limit=2 reserved=0 kept=0 [web-2]");
    ASSERT_TRUE(second.locks("k shared wait"));
    EXPECT_EQ(redis({"HGET", "waiters-alive:{lock:k}", "quiet"}), "1800000005000000");

    ASSERT_TRUE(poll_until(leaves_intent, longest_wait));
    EXPECT_EQ(one_.ask("lock k shared"), "refused");  // the intent does not hide the limit
    EXPECT_EQ(other_.ask("unlock k"), "true");
    EXPECT_EQ(second.ask("unlock k"), "true");
    EXPECT_EQ(redis({"HGET", "waiters-alive:{lock:k}", "quiet"}), "1800000005000000");
    EXPECT_GE(ms_left("waiters-alive:{lock:k}"), 5000);
    EXPECT_TRUE(one_.locks("k"));
}

TEST_P(Formats, a_quiet_group_stays_quiet) {
    Party stayer{GetParam().one, urls_, "web-3"};
    ASSERT_TRUE(stayer.locks("k shared wait"));
    ASSERT_TRUE(one_.locks("k shared wait"));
    EXPECT_EQ(one_.ask("unlock k"), "true");
    for (Party* reader : {&one_, &other_}) {
        clock_.step(1s);
        ASSERT_TRUE(reader->locks("k shared wait"));
        EXPECT_TRUE(matches(redis({"HMGET", "waiters-alive:{lock:k}", "gap", "quiet"}),
                            R"(due \d{16}( noted)?\n1800000001000000)"));
    }
}

}  // namespace
}  // namespace kunci::test
