#include "both_versions.hpp"

#include <array>
#include <chrono>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST_P(Formats, a_release_reserves_the_lock_for_a_waiter_and_tells_it) {
    using Row = std::array<std::string, 4>;
    for (const auto& [name, options, kind, suffix] :
         {Row{"a", "", "", "{lock:a}"}, Row{"{a}b", "fencing", "", ":lock:{a}b"},
          Row{"a}b", "", "", "{1977}lock:a}b"}, Row{"b", "limit=2", "*2", "{lock:b}"}}) {
        SCOPED_TRACE(name);
        ASSERT_TRUE(one_.locks(name));
        const std::string waiter = queue_up(other_, name + " label=ann/draft " + options, 0, suffix);
        other_.pause();
        EXPECT_EQ(redis({"GET", "waiters:" + suffix}), "1");
        EXPECT_EQ(redis({"ZSCORE", "waiters-order:" + suffix, waiter}), std::to_string(start_ms * 1000));
        for (const char* key : {"waiters:", "waiters-order:", "waiters-alive:"})
            EXPECT_GT(ms_left(key + suffix), 0);

        RawClient listener = servers_.front().control();
        listener.command({"SUBSCRIBE", "kunci:" + waiter.substr(0, 16)});
        EXPECT_EQ(one_.ask("unlock " + name), "true");
        EXPECT_EQ(listener.read_reply().elements().at(2).text(), "turn " + waiter + " lock:" + name);
        EXPECT_EQ(redis({"GET", "lock:" + name}), waiter);
        EXPECT_GT(ms_left("lock:" + name), 0);
        EXPECT_EQ(one_.ask("lock " + name), "refused");
        EXPECT_EQ(one_.ask("lock " + name + " fencing"), "refused");

        other_.resume();
        const std::string token = other_.answer();
        const std::string without_label = token.substr(0, 32) + kind;
        EXPECT_EQ(token, without_label + "/ann/draft");
        EXPECT_EQ(waiter.substr(16), digest_of(without_label) + kind + "/next waiter");
    }
}

TEST_P(Formats, a_claim_ahead_is_granted_by_the_other) {
    Party hot{GetParam().other, urls_, "web-3"};
    Party last{GetParam().one, urls_, "web-4"};
    std::string waiter;
    const auto entry = [&] { return redis({"HGET", "waiters-alive:{lock:k}", waiter}); };
    // It claims ahead once a turn has come quickly. The pause keeps its next poll from ending that claim.
    const auto claims_ahead = [&] {
        EXPECT_TRUE(one_.locks("k"));
        waiter = queue_up(hot, "k");
        hot.pause();
        if (entry().ends_with(" claims")) return true;
        hot.resume();
        EXPECT_EQ(one_.ask("unlock k"), "true");
        EXPECT_TRUE(hot.is_granted());
        EXPECT_EQ(hot.ask("unlock k"), "true");
        return false;
    };
    ASSERT_TRUE(poll_until(claims_ahead, longest_wait));
    const std::string claim = redis({"GET", "lock:k{lock:k}@kunci-claim"});
    ASSERT_TRUE(matches(claim, waiter + " 3600000 [0-9a-f]{32} [0-9a-f]{32}/web-3"));
    EXPECT_EQ(ms_left("lock:k{lock:k}@kunci-claim"), 50);
    EXPECT_EQ(one_.ask("list k"), "end k");
    const std::string receipt = claim.substr(claim.rfind(' ') - 32, 32);
    const std::string token = claim.substr(claim.rfind(' ') + 1);
    queue_up(last, "k", 1);
    EXPECT_TRUE(matches(entry(), R"(\d{16} \d+ claims)"));

    RawClient listener = servers_.front().control();
    listener.command({"SUBSCRIBE", "kunci:" + waiter.substr(0, 16)});
    const auto message = [&] { return listener.read_reply().elements().at(2).text(); };
    EXPECT_EQ(one_.ask("unlock k"), "true");
    EXPECT_EQ(message(), "");
    EXPECT_EQ(ms_left("lock:k"), hour_ms) << "what a frozen waiter of a hot lock costs the others";
    EXPECT_EQ(message(), receipt + ' ' + waiter + " lock:k");
    EXPECT_EQ(redis({"GET", "lock:k"}), token);
    const auto plan = [&] { return redis({"HGET", "waiters-alive:{lock:k}", "gap"}); };
    EXPECT_TRUE(matches(plan(), R"(due \d{16}( noted)? granted)"));

    hot.resume();
    EXPECT_EQ(hot.answer(), token);
    EXPECT_EQ(one_.ask("lock k"), "refused");
    EXPECT_EQ(hot.ask("unlock k"), "true");
    EXPECT_TRUE(last.is_granted());
    EXPECT_TRUE(matches(plan(), R"(due \d{16}( noted)?)")) << "that turn was no grant";
}

TEST_P(Sharing, waiters_stand_in_one_queue_and_are_served_in_order) {
    Party last{GetParam().one, urls_, "web-3"};
    ASSERT_TRUE(one_.locks("k"));
    const std::string first = queue_up(other_, "k");
    EXPECT_NE(queue_up(last, "k", 1), first);
    EXPECT_EQ(one_.ask("unlock k"), "true");
    ASSERT_TRUE(other_.is_granted());
    EXPECT_EQ(other_.ask("unlock k"), "true");
    EXPECT_TRUE(last.is_granted());
}

// 2.0.0 adds the word `noted` to a plan, and neither version needs it.
TEST_P(Formats, a_gap_that_one_has_planned_is_opened_by_the_other) {
    const auto field = [&](const char* name) { return redis({"HGET", "waiters-alive:{lock:k}", name}); };
    Party last{GetParam().one, urls_, "web-3"};
    ASSERT_TRUE(one_.locks("k"));
    const std::string first = queue_up(other_, "k");
    const std::string second = queue_up(last, "k", 1);
    RawClient listener = servers_.front().control();
    listener.command({"SUBSCRIBE", "kunci:" + second.substr(0, 16)});
    EXPECT_EQ(one_.ask("unlock k"), "true");
    ASSERT_TRUE(other_.is_granted());
    EXPECT_EQ(listener.read_reply().elements().at(2).text(), "first " + second + " lock:k");
    EXPECT_EQ(field("teller"), first);
    EXPECT_TRUE(matches(field("gap"), R"(due 1800000000\d{6}( noted)?)"));

    clock_.step(970ms);
    EXPECT_EQ(other_.ask("unlock k"), "true");
    EXPECT_EQ(listener.read_reply().elements().at(2).text(), "gap " + second + " lock:k");
    EXPECT_TRUE(matches(field("gap"), "open 1800000001027000( noted)?"));
    ASSERT_TRUE(other_.locks("k"));
    EXPECT_TRUE(poll_until([&] { return field("gap").starts_with("used 1800000001027000"); }, longest_wait));

    clock_.step(57ms);
    EXPECT_EQ(other_.ask("unlock k"), "true");
    EXPECT_TRUE(last.is_granted());
}

}  // namespace
}  // namespace kunci::test
