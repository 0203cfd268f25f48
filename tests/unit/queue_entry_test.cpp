#include <kunci/engine/protocol/queue/queue_entry.hpp>

#include "support/lease_script.hpp"
#include "support/queue_replies.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <tuple>

namespace kunci::protocol::queue_entry_test {

using namespace std::chrono_literals;
using Answer = QueueEntry::Answer;
using test::LeaseScript;
using test::queued;
using test::reserved;

QueueNews news_of(std::uint64_t session = 1) {
    return {.node = 2, .session = session, .name = WaiterName{"me"}};
}

/// The entry of a waiter whose client has subscribed.
struct Rig {
    Rig() { std::ignore = entry.hear(news_of()); }

    Request request(Duration ttl = 30s) { return entry.next_request("k", ttl, now, now + 1s).value(); }

    Answer poll(const Outcome& outcome) {
        now += 10ms;
        entry.begin_poll(50ms, 1h);
        request();
        return entry.on_outcome(outcome);
    }

    bool hear(bool QueueNews::*message) {
        QueueNews news = news_of();
        news.*message = true;
        return entry.hear(news);
    }

    /// Returns whether the try expected a reservation. In rounds, the queue's node does not refuse it.
    bool try_lock(LeaseTry result, bool in_rounds = false) {
        const bool is_turn = entry.begin_try();
        entry.end_try(result, in_rounds ? 3 : 1, {});
        return is_turn;
    }

    TimePoint now{1h};
    QueueEntry entry;
};

TEST(QueueEntryTest, joins_after_a_refusal_as_soon_as_it_has_a_subscription_and_leads_its_line) {
    QueueEntry entry;
    entry.end_try(LeaseTry::refused, 1, {});
    EXPECT_FALSE(entry.can_poll() || entry.is_due());
    entry.set_lead(false, 0);
    std::ignore = entry.hear(news_of());
    EXPECT_FALSE(entry.can_poll() || entry.is_due());
    entry.set_lead(true, 0);
    EXPECT_TRUE(entry.can_poll() && entry.is_due());
    entry.begin_poll(50ms, 1h);
    EXPECT_FALSE(entry.is_due());
}

TEST(QueueEntryTest, sends_one_request_for_each_poll_with_the_ticket_of_the_last) {
    Rig rig;
    EXPECT_EQ(rig.poll(queued(2, 1234, 700)), Answer::queued);
    EXPECT_EQ(rig.entry.verdict().code, Errc::lock_held);
    EXPECT_EQ(rig.entry.verdict().holder_ttl, 700ms);
    rig.entry.begin_poll(50ms, 1h);
    const Request request = rig.request();
    EXPECT_EQ(test::line_of(request.command),
              "EVALSHA " + std::string{scripts::queue_up.sha1} +
                  " 4 k waiters:{k} waiters-order:{k} waiters-alive:{k} me 1234 3000 1000");
    EXPECT_EQ(request.node, 2U);
    EXPECT_EQ(request.deadline, rig.now + 1s);
    EXPECT_FALSE(request.recall);
    EXPECT_FALSE(rig.entry.next_request("k", 30s, rig.now, rig.now + 1s));
}

TEST(QueueEntryTest, asks_for_no_longer_an_entry_or_reservation_than_is_of_use) {
    const auto times = [](Duration retry_interval, Duration useful_for, Duration ttl) {
        Rig rig;
        rig.entry.begin_poll(retry_interval, useful_for);
        const Command command = rig.request(ttl).command;
        return std::string{command[9]}.append(" ").append(command[10]);
    };
    EXPECT_EQ(times(10s, 1h, 200ms), "30000 200");
    EXPECT_EQ(times((Duration::max)(), (Duration::max)(), 1h), "180000 1000");
    EXPECT_EQ(times(50ms, 70ms, 1h), "70 1000");
    EXPECT_EQ(times(50ms, -5ms, 1h), "1 1000");
}

TEST(QueueEntryTest, polls_half_as_often_for_each_waiter_ahead_down_to_once_a_second) {
    const auto pause = [](std::int64_t ahead, Duration retry_interval) {
        Rig rig;
        rig.poll(queued(ahead));
        return rig.entry.pause(retry_interval);
    };
    EXPECT_EQ(pause(0, 50ms), 50ms);
    EXPECT_EQ(pause(3, 50ms), 400ms);
    EXPECT_EQ(pause(INT64_MAX, 50ms), 1s);
    EXPECT_EQ(pause(3, 10s), 10s);
    // The server would drop a waiter that polled more rarely.
    EXPECT_EQ(pause(0, 1h), 1min);
    EXPECT_EQ(QueueEntry{}.pause(1h), 1h);
}

TEST(QueueEntryTest, hurries_once_when_it_becomes_the_first_or_loses_its_queue) {
    Rig rig;
    rig.poll(queued(3));
    EXPECT_FALSE(rig.entry.hear(news_of()));
    EXPECT_EQ(rig.entry.head_start_of_others(), 3 * 5ms);
    EXPECT_TRUE(rig.hear(&QueueNews::is_first));
    EXPECT_EQ(rig.entry.head_start_of_others(), 0ms);
    EXPECT_FALSE(rig.hear(&QueueNews::is_first));
    rig.poll(queued(3));
    EXPECT_TRUE(rig.entry.hear({.session = 1}));
    EXPECT_FALSE(rig.entry.is_queued() || rig.entry.can_poll());
}

TEST(QueueEntryTest, polls_at_once_after_a_new_subscription_because_messages_may_be_lost) {
    Rig rig;
    EXPECT_FALSE(rig.entry.is_due());
    rig.poll(queued(3));
    std::ignore = rig.entry.hear(news_of(2));
    EXPECT_TRUE(rig.entry.is_due());
}

TEST(QueueEntryTest, keeps_a_turn_for_exactly_one_try) {
    Rig rig;
    rig.poll(queued(0));
    rig.hear(&QueueNews::is_turn);
    std::ignore = rig.entry.hear(news_of());
    EXPECT_TRUE(rig.entry.is_due());
    EXPECT_FALSE(rig.entry.can_poll());
    EXPECT_TRUE(rig.try_lock(LeaseTry::refused));
    EXPECT_FALSE(rig.try_lock(LeaseTry::refused));
}

TEST(QueueEntryTest, keeps_its_ticket_until_it_has_the_lock) {
    Rig rig;
    rig.entry.set_lead(false, 5);
    EXPECT_EQ(rig.entry.ticket(), 0);
    rig.entry.set_lead(true, 6);
    rig.entry.set_lead(true, 7);
    EXPECT_EQ(rig.entry.ticket(), 6);
    EXPECT_EQ(rig.poll(reserved()), Answer::turn);
    rig.try_lock(LeaseTry::refused);
    EXPECT_EQ(rig.entry.ticket(), 77);
    rig.try_lock(LeaseTry::granted);
    EXPECT_EQ(rig.entry.ticket(), 0);
}

TEST(QueueEntryTest, rejoins_at_once_after_a_missed_turn_except_in_rounds) {
    for (const bool in_rounds : {false, true}) {
        Rig rig;
        rig.poll(reserved());
        rig.try_lock(LeaseTry::refused, in_rounds);
        EXPECT_EQ(rig.entry.is_due(), !in_rounds);
    }
}

TEST(QueueEntryTest, leaves_a_trace_unless_the_try_in_its_turn_got_an_answer) {
    const auto leaves_trace = [](const Outcome& of_poll, LeaseTry of_try) {
        Rig rig;
        rig.poll(of_poll);
        rig.try_lock(of_try);
        return rig.entry.leave().has_value();
    };
    EXPECT_FALSE(leaves_trace(reserved(), LeaseTry::granted));
    EXPECT_FALSE(leaves_trace(reserved(), LeaseTry::refused));
    EXPECT_TRUE(leaves_trace(reserved(), LeaseTry::failed));
    EXPECT_TRUE(leaves_trace(queued(0), LeaseTry::granted));
    EXPECT_TRUE(leaves_trace(LeaseScript::maybe_executed(), LeaseTry::refused));
}

TEST(QueueEntryTest, has_a_trace_from_the_moment_its_poll_is_sent) {
    Rig rig;
    rig.entry.begin_poll(50ms, 1h);
    EXPECT_FALSE(rig.entry.leave());
    rig.request();
    const QueueEntry::Trace trace = rig.entry.leave().value();
    EXPECT_EQ(trace.node, 2U);
    EXPECT_EQ(trace.name.view(), "me");
    EXPECT_FALSE(rig.entry.leave());
}

TEST(QueueEntryTest, sends_the_text_of_the_script_once) {
    Rig rig;
    EXPECT_EQ(rig.poll(LeaseScript::no_script()), Answer::again);
    EXPECT_EQ(rig.request().command[1], scripts::queue_up.text);
    EXPECT_EQ(rig.entry.on_outcome(LeaseScript::no_script()), Answer::failed);
}

TEST(QueueEntryTest, stops_using_a_queue_that_fails_and_reports_that_once) {
    const Reply one = Reply::integer(1);
    for (const Outcome& outcome :
         {LeaseScript::error("NOPERM no"), LeaseScript::unreachable(), LeaseScript::ok(),
          LeaseScript::claimed(), Outcome{Reply::array({one, one, one, one, Reply::nil()})}}) {
        Rig rig;
        EXPECT_EQ(rig.poll(outcome), Answer::failed);
        EXPECT_FALSE(rig.entry.can_poll());
        const QueueTrouble trouble = rig.entry.take_trouble().value();
        EXPECT_EQ(trouble.session, 1U);
        EXPECT_FALSE(trouble.unheard_since || rig.entry.take_trouble());
    }
}

TEST(QueueEntryTest, does_not_blame_the_queue_for_a_cancelled_poll) {
    Rig rig;
    EXPECT_EQ(rig.poll(Fault::not_sent(Errc::cancelled, "cancelled")), Answer::failed);
    EXPECT_FALSE(rig.entry.take_trouble());
}

TEST(QueueEntryTest, reports_a_missing_message_if_it_has_left_the_queue_without_one) {
    const Outcome joined = queued(0, 77, 1000, false);
    for (const Outcome& next : {joined, reserved(false)}) {
        Rig rig;
        rig.poll(joined);
        rig.poll(queued(0));
        EXPECT_FALSE(rig.entry.take_trouble());
        const TimePoint last_seen = rig.now;
        rig.poll(next);
        EXPECT_EQ(rig.entry.take_trouble().value().unheard_since, last_seen);
    }
    Rig told;
    told.poll(joined);
    told.hear(&QueueNews::is_turn);
    told.try_lock(LeaseTry::refused);
    told.poll(joined);
    EXPECT_FALSE(told.entry.take_trouble());
}

TEST(QueueEntryTest, waits_only_briefly_for_one_node_of_several) {
    EXPECT_EQ(QueueEntry::poll_timeout({.nodes = 1}), 1s);
    EXPECT_EQ(QueueEntry::poll_timeout({.nodes = 3}), 250ms);
    EXPECT_EQ(QueueEntry::poll_timeout({.nodes = 3, .operation_timeout = 20ms}), 20ms);
}

}  // namespace kunci::protocol::queue_entry_test
