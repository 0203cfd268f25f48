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
    explicit Rig(const LeaseTerms& terms = {}) : entry{terms} { std::ignore = entry.hear(news_of()); }

    Request request() { return entry.next_request("k", now, now + 1s).value(); }

    Answer poll(const Outcome& outcome) {
        now += 10ms;
        entry.begin_poll(50ms, 1h, 1ms);
        request();
        return entry.on_outcome(outcome, now);
    }

    bool hear(bool QueueNews::*message) {
        QueueNews news = news_of();
        news.*message = true;
        return entry.hear(news);
    }

    /// Returns whether the try expected a reservation. In rounds, the queue's node does not refuse it.
    bool try_lock(LeaseTry result) {
        const bool is_turn = entry.begin_try();
        entry.end_try(result, {});
        return is_turn;
    }

    TimePoint now{1h};
    QueueEntry entry;
};

TEST(QueueEntryTest, joins_after_a_refusal_as_soon_as_it_has_a_subscription_and_leads_its_line) {
    QueueEntry entry{LeaseTerms{}};
    entry.end_try(LeaseTry::refused, {});
    EXPECT_FALSE(entry.can_poll() || entry.is_due());
    entry.set_lead(false, 0);
    std::ignore = entry.hear(news_of());
    EXPECT_FALSE(entry.can_poll() || entry.is_due());
    entry.set_lead(true, 0);
    EXPECT_TRUE(entry.can_poll() && entry.is_due());
    entry.begin_poll(50ms, 1h, 1ms);
    EXPECT_FALSE(entry.is_due());
}

TEST(QueueEntryTest, sends_one_request_for_each_poll_with_the_ticket_of_the_last) {
    Rig rig;
    EXPECT_EQ(rig.poll(queued(2, 1234, 700)), Answer::queued);
    EXPECT_EQ(rig.entry.verdict().code, Errc::lock_held);
    EXPECT_EQ(rig.entry.verdict().holder_ttl, 700ms);
    rig.entry.begin_poll(50ms, 1h, 1ms);
    const Request request = rig.request();
    EXPECT_EQ(test::line_of(request.command),
              "EVALSHA " + std::string{scripts::queue_up.sha1} +
                  " 4 k waiters:{k} waiters-order:{k} waiters-alive:{k} me 1234 3000 1000 3600000 tells 0");
    EXPECT_EQ(request.node, 2U);
    EXPECT_EQ(request.deadline, rig.now + 1s);
    EXPECT_FALSE(request.recall);
    EXPECT_FALSE(rig.entry.next_request("k", rig.now, rig.now + 1s));
}

TEST(QueueEntryTest, asks_for_no_longer_an_entry_or_reservation_than_is_of_use) {
    const auto times = [](Duration retry_interval, Duration useful_for, Duration ttl) {
        Rig rig{{.ttl = ttl}};
        rig.entry.begin_poll(retry_interval, useful_for, 1ms);
        const Command command = rig.request().command;
        return std::string{command[9]}.append(" ").append(command[10]).append(" ").append(command[11]);
    };
    EXPECT_EQ(times(10s, 1h, 200ms), "30000 200 3600000");
    EXPECT_EQ(times((Duration::max)(), (Duration::max)(), 1h), "180000 1000 9223372036854");
    EXPECT_EQ(times(50ms, 70ms, 1h), "3000 1000 70");
    EXPECT_EQ(times(50ms, -5ms, 1h), "3000 1000 1");
}

TEST(QueueEntryTest, polls_as_often_as_its_rank_and_the_holder_call_for) {
    Rig rig;
    EXPECT_EQ(rig.entry.pause(1h), 1h);
    rig.poll(queued(3));
    EXPECT_EQ(rig.entry.pause(50ms), 400ms);
    rig.poll(queued(0, 77, 1000, true, 1));
    EXPECT_EQ(rig.entry.pause(50ms), 500ms);
}

TEST(QueueEntryTest, polls_faster_as_the_first_while_the_lock_goes_to_others) {
    Rig rig;
    const auto pause_behind = [&](std::int64_t holder, std::int64_t ahead = 0) {
        rig.poll(queued(ahead, 77, 1000, true, 0, holder));
        return rig.entry.pause(64ms);
    };
    for (const int holder : {7, 8, 9}) EXPECT_EQ(pause_behind(holder, 1), 128ms);
    for (const int holder : {1, 2, 2}) EXPECT_EQ(pause_behind(holder), 64ms);
    EXPECT_EQ(pause_behind(3), 4ms);
    EXPECT_EQ(pause_behind(4), 250us);
    for (int holder = 5; holder <= 50; ++holder) EXPECT_EQ(pause_behind(holder), 50us);
    rig.now += 5s;
    EXPECT_EQ(pause_behind(50), 64ms);
}

TEST(QueueEntryTest, rests_ever_longer_from_fast_polls_that_do_not_win_the_lock) {
    Rig rig;
    auto fast_seconds_of = [&, holder = 0](int seconds) mutable {
        int fast = 0;
        for (int i = 0; i < seconds; ++i) {
            rig.now += 1s;
            rig.poll(queued(0, 77, 1000, true, 0, ++holder));
            fast += rig.entry.pause(64ms) < 64ms ? 1 : 0;
        }
        return fast;
    };
    EXPECT_GE(fast_seconds_of(30), 10);
    const int later = fast_seconds_of(1000);
    EXPECT_TRUE(later > 0 && later <= 20) << later;
}

TEST(QueueEntryTest, promises_a_message_only_for_a_guard_that_frees_one_server) {
    const auto kind = [](const LeaseTerms& terms) {
        Rig rig{terms};
        rig.entry.begin_poll(50ms, 1h, 1ms);
        return std::string{rig.request().command[12]};
    };
    EXPECT_EQ(kind({}), "tells");
    EXPECT_EQ(kind({.nodes = 3}), "listens");
    EXPECT_EQ(kind({.auto_refresh = false}), "listens");
    EXPECT_EQ(kind({.hold_at_least = 1s}), "listens");
}

TEST(QueueEntryTest, hurries_when_it_becomes_the_first_or_loses_its_queue) {
    Rig rig{{.nodes = 3}};
    rig.poll(queued(3));
    EXPECT_FALSE(rig.entry.hear(news_of()));
    EXPECT_EQ(rig.entry.head_start_of_others(), 3 * 5ms);
    EXPECT_TRUE(rig.hear(&QueueNews::is_first));
    EXPECT_EQ(rig.entry.head_start_of_others(), 0ms);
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
        Rig rig{{.nodes = in_rounds ? 3U : 1U}};
        rig.poll(reserved());
        rig.try_lock(LeaseTry::refused);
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
    rig.entry.begin_poll(50ms, 1h, 1ms);
    EXPECT_FALSE(QueueEntry{rig.entry}.leave());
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
    EXPECT_EQ(rig.entry.on_outcome(LeaseScript::no_script(), rig.now), Answer::failed);
}

TEST(QueueEntryTest, stops_using_a_queue_that_fails_and_reports_that_once) {
    const Reply one = Reply::integer(1);
    for (const Outcome& outcome :
         {LeaseScript::error("NOPERM no"), LeaseScript::unreachable(), LeaseScript::ok(),
          LeaseScript::claimed(), Outcome{Reply::array({one, one, one, one, one, one, Reply::nil()})}}) {
        Rig rig;
        EXPECT_EQ(rig.poll(outcome), Answer::failed);
        EXPECT_FALSE(rig.entry.can_poll());
        const QueueTrouble trouble = rig.entry.take_trouble().value();
        EXPECT_EQ(trouble.session, 1U);
        EXPECT_FALSE(trouble.unheard_since || rig.entry.take_trouble());
    }
}

TEST(QueueEntryTest, keeps_its_place_while_the_server_behind_a_proxy_is_away) {
    Rig rig;
    EXPECT_EQ(rig.poll(queued(2, 1234, 700)), Answer::queued);
    EXPECT_EQ(rig.poll(LeaseScript::error("upstream failure")), Answer::again);
    EXPECT_EQ(rig.poll(LeaseScript::error("ERR Connection refused")), Answer::unavailable);
    EXPECT_TRUE(rig.entry.has_place() && rig.entry.can_poll());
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
    EXPECT_EQ(QueueEntry::poll_timeout({.nodes = 1}, 1ms), 1s);
    EXPECT_EQ(QueueEntry::poll_timeout({.nodes = 3}, 1ms), 250ms);
    EXPECT_EQ(QueueEntry::poll_timeout({.nodes = 3}, 300ms), 600ms);
    EXPECT_EQ(QueueEntry::poll_timeout({.nodes = 3, .operation_timeout = 20ms}, 1ms), 20ms);
}

}  // namespace kunci::protocol::queue_entry_test
