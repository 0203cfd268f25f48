#include <kunci/engine/protocol/acquire/queue/queue_entry.hpp>

#include "support/scripted_waiter.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace kunci::detail::protocol::queue_entry_test {

using namespace std::chrono_literals;
using test::LeaseScript;
using test::queued;
using test::reserved;
using test::scripted::Waiter;
using test::scripted::Words;

class QueueEntryTest : public ::testing::Test {
  protected:
    test::LineScript client_;
    Waiter waiter_{client_};
};

TEST_F(QueueEntryTest, joins_after_a_refusal_as_soon_as_it_has_a_subscription) {
    client_.subscribe(0);
    waiter_.poll({LeaseScript::taken()});
    EXPECT_GE(waiter_.pause(), 25ms);
    client_.subscribe(1);
    EXPECT_EQ(waiter_.wakes, 1);
    EXPECT_EQ(waiter_.pause(), 0s);
}

TEST_F(QueueEntryTest, sends_one_request_for_each_poll_with_the_ticket_of_the_last) {
    waiter_.queue_up(queued(2, 1234, 9));
    EXPECT_EQ(waiter_.caller.report().verdict().holder_ttl, 9ms);
    EXPECT_EQ(waiter_.pause(), 10ms + 2 * 5ms) << "those ahead have a head start";
    waiter_.poll({queued(2)});
    const Request& request = waiter_.sent.at(0);
    EXPECT_EQ(test::line_of(request.command),
              "EVALSHA " + std::string{scripts::queue_up.sha1} +
                  " 4 lock:k waiters:{lock:k} waiters-order:{lock:k} waiters-alive:{lock:k} " +
                  waiter_.name_sent() + " 1234 3000 1000 3599979 listens 0");
    EXPECT_EQ(request.deadline, client_.now + 1s);
    EXPECT_FALSE(request.recall);
}

TEST_F(QueueEntryTest, polls_as_often_as_its_rank_and_the_holder_call_for) {
    waiter_.queue_up(queued(3));
    EXPECT_TRUE(waiter_.pause() >= 200ms && waiter_.pause() <= 400ms);
    waiter_.poll({queued(0, 77, 9000, true, QueueReply::holder_notifies)});
    EXPECT_TRUE(waiter_.pause() >= 800ms && waiter_.pause() <= 900ms);
    waiter_.poll({queued(0)});
    EXPECT_LE(waiter_.pause(), 50ms);
}

TEST_F(QueueEntryTest, polls_faster_as_the_first_while_the_lock_goes_to_others) {
    waiter_.queue_up(queued(1));
    const auto pause_behind = [&](std::int64_t holder, std::int64_t ahead = 0) {
        waiter_.poll({queued(ahead, 77, 1000, true, 0, holder)});
        return waiter_.pause();
    };
    for (const int holder : {7, 8, 9}) EXPECT_GE(pause_behind(holder, 1), 50ms);
    for (const int holder : {1, 2, 2}) EXPECT_GE(pause_behind(holder), 25ms);
    EXPECT_LE(pause_behind(3), 4ms);
    EXPECT_LE(pause_behind(4), 250us);
    for (int holder = 5; holder <= 50; ++holder) EXPECT_LE(pause_behind(holder), 50us);
    client_.now += 6s;
    EXPECT_GE(pause_behind(50), 25ms);
}

TEST_F(QueueEntryTest, rests_ever_longer_from_fast_polls_that_do_not_win_the_lock) {
    Barging barging;
    auto fast_seconds_of = [&, holder = 0](int seconds) mutable {
        int fast = 0;
        for (int i = 0; i < seconds; ++i) {
            barging.note(++holder, client_.now += 1s);
            fast += barging.shortened(64ms) < 64ms ? 1 : 0;
        }
        return fast;
    };
    EXPECT_GE(fast_seconds_of(30), 10);
    const int later = fast_seconds_of(1000);
    EXPECT_TRUE(later > 0 && later <= 20) << later;
}

TEST_F(QueueEntryTest, announces_a_message_only_for_a_guard_that_frees_one_server) {
    const auto kind = [&](std::string_view token, bool is_one_server = true) {
        QueueEntry entry{client_.news, is_one_server};
        entry.make(token);
        return entry.begin_poll({}).terms.kind;
    };
    EXPECT_EQ(kind("0123456789abcdef0123456789ab0123/label"), "tells");
    EXPECT_EQ(kind("0123456789abcdef0123456789ab0123", false), "listens");
    EXPECT_EQ(kind("0123456789abcdef0123456789ab0123*"), "listens");
    EXPECT_EQ(kind("0123456789abcdef0123456789abcdef"), "listens");
}

TEST_F(QueueEntryTest, polls_at_once_after_a_new_subscription_because_messages_may_be_lost) {
    waiter_.queue_up(queued(3));
    client_.subscribe(2);
    EXPECT_EQ(waiter_.pause(), 0s);
}

TEST_F(QueueEntryTest, keeps_a_turn_whose_message_overtakes_the_reply_to_a_poll) {
    waiter_.queue_up(queued(0));
    client_.now += waiter_.pause();
    waiter_.advance();
    client_.tell("turn");
    EXPECT_EQ(waiter_.poll({queued(0), LeaseScript::claimed()}), (Words{"queue_up", "claim"}));
}

TEST_F(QueueEntryTest, sends_the_text_of_the_script_once) {
    waiter_.poll({LeaseScript::taken()});
    EXPECT_EQ(waiter_.poll({LeaseScript::no_script(), LeaseScript::no_script(), LeaseScript::claimed()}),
              (Words{"queue_up", "queue_up", "claim"}));
    EXPECT_EQ(waiter_.sent.at(1).command[1], scripts::queue_up.text);
}

TEST_F(QueueEntryTest, stops_using_a_queue_that_fails_and_reports_that_once) {
    const Reply one = Reply::integer(1);
    for (const Outcome& outcome :
         {LeaseScript::error("NOPERM no"), LeaseScript::unreachable(), LeaseScript::ok(),
          LeaseScript::claimed(), Outcome{Reply::array({one, one, one, one, one, one, Reply::nil()})}}) {
        test::LineScript client;
        Waiter waiter{client};
        waiter.poll({LeaseScript::taken()});
        EXPECT_EQ(waiter.poll({outcome, LeaseScript::claim_refused(9000)}), (Words{"queue_up", "claim"}));
        EXPECT_EQ(waiter.poll({LeaseScript::taken()}), Words{"SET"});
        ASSERT_EQ(client.troubles.size(), 1U);
        EXPECT_FALSE(client.troubles[0].unheard_since);
    }
}

TEST_F(QueueEntryTest, keeps_its_place_while_the_server_behind_a_proxy_is_away) {
    waiter_.queue_up(queued(2, 1234));
    EXPECT_EQ(
        waiter_.poll({LeaseScript::error("upstream failure"), LeaseScript::error("ERR Connection refused")}),
        Words(2, "queue_up"));
    EXPECT_EQ(waiter_.poll({queued(2)}), Words{"queue_up"});
    EXPECT_EQ(waiter_.ticket_sent(), "1234");
}

TEST_F(QueueEntryTest, does_not_blame_the_queue_for_a_cancelled_poll) {
    waiter_.queue_up(queued(2));
    waiter_.poll({Fault::not_sent(Errc::cancelled, "cancelled")});
    EXPECT_EQ(waiter_.caller.state(), Caller::State::cancelled);
    EXPECT_TRUE(client_.troubles.empty());
}

TEST_F(QueueEntryTest, reports_a_missing_message_if_it_has_left_the_queue_without_one) {
    const Outcome joined = queued(0, 77, 1000, false);
    waiter_.queue_up(joined);
    client_.tell("turn");
    waiter_.poll({LeaseScript::claim_refused(9000)});
    waiter_.poll({joined});
    EXPECT_TRUE(client_.troubles.empty());
    for (const Outcome& next : {joined, reserved(false)}) {
        const TimePoint last_seen = client_.now;
        client_.troubles.clear();
        waiter_.poll({next, LeaseScript::claimed()});
        EXPECT_EQ(client_.troubles.at(0).unheard_since, last_seen);
    }
}

TEST_F(QueueEntryTest, waits_only_briefly_for_one_node_of_several) {
    EXPECT_EQ(QuorumWait{Waiter::one_node}.poll_timeout(1ms, 100ms, false), Duration::max());
    const QuorumWait three{Waiter::three_nodes};
    EXPECT_EQ(three.poll_timeout(1ms, 1h, true), 250ms);
    EXPECT_EQ(three.poll_timeout(300ms, 1h, true), 600ms);
    EXPECT_EQ(three.poll_timeout(1ms, 200ms, true), 100ms);
    EXPECT_EQ(three.poll_timeout(1ms, 20ms, true), 50ms);
    EXPECT_EQ(three.poll_timeout(60ms, 100ms, true), 120ms);
    EXPECT_EQ(three.poll_timeout(60ms, 100ms, false), 50ms);
}

}  // namespace kunci::detail::protocol::queue_entry_test
