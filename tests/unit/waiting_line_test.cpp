#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/protocol/waiting_line.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>

namespace {

using namespace std::chrono_literals;
using kunci::Duration;
using kunci::Errc;
using kunci::Outcome;
using kunci::TimePoint;
using kunci::protocol::Acquisition;
using kunci::protocol::Lease;
using kunci::protocol::LeaseTry;
using kunci::protocol::PollResult;
using kunci::protocol::Verdict;
using kunci::protocol::WaitingLine;
using kunci::test::LeaseScript;

constexpr TimePoint beginning{1h};

/// A base, so that the terms exist before the place that refers to them.
struct Terms {
    const kunci::protocol::LeaseTerms terms;
};

/// Somebody who waits, without a thread.
struct Waiter final : Terms, WaitingLine::Place {
    explicit Waiter(Duration interval, Duration wait = 100h, std::int64_t limit = 1)
        : Terms{{.hand_off = limit > 1, .limit = limit}},
          Place{interval, terms},
          lease{kunci::LockKey{"", "k"}, kunci::detail::RandomToken{{}, limit}.view(), terms, 1},
          acquisition{lease, {beginning, wait, interval}, 1} {}
    void wake() noexcept override { woken = true; }

    Lease lease;
    Acquisition acquisition;
    bool woken = false;
};

class WaitingLineTest : public testing::Test {
  protected:
    Waiter& join(Duration interval, TimePoint now = beginning, Duration wait = 100h) {
        Waiter& waiter = waiters_.emplace_back(interval, wait, limit_);
        const bool is_first = line_.empty();
        line_.join(waiter);
        if (is_first) {
            look(waiter, now, limit_ == 1 ? LeaseScript::taken() : LeaseScript::claim_refused(60'000));
        } else {
            line_.welcome(waiter.acquisition, now);
            line_.brief(waiter, waiter.acquisition, now);
        }
        return waiter;
    }

    /// Makes `waiter` poll now, and gives it its next instructions.
    void look(Waiter& waiter, TimePoint now, const Outcome& outcome, Duration took = 0ms) {
        waiter.acquisition.schedule_poll(now);
        while (const auto request = waiter.acquisition.next_request(now)) {
            now += took;
            waiter.acquisition.on_outcome(0, request->id, outcome, now);
        }
        const auto found = waiter.acquisition.take_poll_result();
        ASSERT_TRUE(found);
        line_.note(waiter, *found);
        line_.brief(waiter, waiter.acquisition, now);
    }

    /// Gives `waiter` the lock, and takes it out of the line.
    void grant(Waiter& waiter) {
        waiter.acquisition.schedule_poll(beginning);
        const auto request = waiter.acquisition.next_request(beginning).value();
        waiter.acquisition.on_outcome(0, request.id, LeaseScript::claimed(), beginning);
        line_.note(waiter, waiter.acquisition.take_poll_result().value());
        line_.leave(waiter, beginning);
    }

    [[nodiscard]] bool polls_at_once(Waiter& waiter) {
        line_.brief(waiter, waiter.acquisition, beginning);
        return waiter.acquisition.wake_at() == beginning;
    }

    /// Sends the next claim of `waiter`.
    [[nodiscard]] static bool passes_the_queue(Waiter& waiter) {
        return waiter.acquisition.next_request(beginning).value().command[2] == "1";
    }

    std::int64_t limit_ = 1;
    std::list<Waiter> waiters_;
    WaitingLine line_;
};

TEST_F(WaitingLineTest, lets_all_its_readers_use_the_turn_of_the_first) {
    limit_ = kunci::detail::no_limit;
    Waiter& first = join(50ms);
    Waiter& second = join(50ms);
    Waiter& third = join(50ms);
    ASSERT_FALSE(polls_at_once(third));
    grant(first);
    for (Waiter* each : {&third, &second}) {
        EXPECT_TRUE(each->woken);
        ASSERT_TRUE(polls_at_once(*each));
        EXPECT_TRUE(passes_the_queue(*each));
    }
}

TEST_F(WaitingLineTest, lets_no_later_reader_follow_one_that_has_followed) {
    limit_ = kunci::detail::no_limit;
    Waiter& first = join(50ms);
    Waiter& follower = join(50ms);
    grant(first);
    Waiter& late = join(50ms);
    ASSERT_TRUE(polls_at_once(follower));
    grant(follower);
    ASSERT_TRUE(polls_at_once(late));
    EXPECT_FALSE(passes_the_queue(late));
}

TEST_F(WaitingLineTest, asks_only_the_next_waiter_to_try_when_one_has_got_a_place) {
    limit_ = 3;
    Waiter& first = join(50ms);
    Waiter& second = join(50ms);
    Waiter& third = join(50ms);
    grant(first);
    ASSERT_TRUE(polls_at_once(second));
    EXPECT_FALSE(polls_at_once(third));
    EXPECT_FALSE(passes_the_queue(second));
}

TEST_F(WaitingLineTest, asks_nobody_to_try_when_one_has_got_an_ordinary_lock) {
    Waiter& first = join(50ms);
    Waiter& second = join(50ms);
    grant(first);
    EXPECT_FALSE(polls_at_once(second));
}

TEST_F(WaitingLineTest, counts_the_holders_ttl_from_the_look_that_has_told_it) {
    Waiter& first = join(1h);
    Waiter& next = join(1h);
    look(first, beginning + 1s, LeaseScript::claim_refused(29'000));
    line_.note(first, {.at = beginning + 31s,
                       .state = LeaseTry::failed,
                       .verdict = {.answer = Verdict::Answer::failed, .code = Errc::not_sent_in_time}});
    line_.leave(first, beginning + 31s);
    ASSERT_TRUE(next.woken);
    line_.brief(next, next.acquisition, beginning + 31s);
    EXPECT_EQ(next.acquisition.wake_at(), beginning + 31s) << "its key ended after 30 s";
}

TEST_F(WaitingLineTest, hands_the_duty_to_look_and_a_call_on_to_who_has_time_for_a_look) {
    Waiter& first = join(50ms, beginning, 2500ms);
    Waiter& next = join(50ms);
    EXPECT_GT(next.acquisition.wake_at(), first.acquisition.wake_at());
    look(first, beginning + 50ms, LeaseScript::claim_refused(60'000), 600ms);
    next.woken = false;
    look(first, beginning + 700ms, LeaseScript::claim_refused(60'000), 700ms);
    const TimePoint now = beginning + 1400ms;  // another look may take 1.2 s
    EXPECT_EQ(first.acquisition.wake_at(), beginning + 2500ms);
    ASSERT_TRUE(next.woken);
    line_.brief(next, next.acquisition, now);
    EXPECT_LE(next.acquisition.wake_at(), now + 50ms);
    EXPECT_GE(next.acquisition.wake_at(), now + 25ms);

    next.woken = false;
    line_.call(now);
    line_.brief(first, first.acquisition, now);
    EXPECT_EQ(first.acquisition.wake_at(), beginning + 2500ms);
    ASSERT_TRUE(next.woken);
    line_.brief(next, next.acquisition, now);
    EXPECT_EQ(next.acquisition.wake_at(), now);
}

TEST_F(WaitingLineTest, lets_a_waiter_that_may_own_the_lock_poll_until_it_knows) {
    join(50ms);
    Waiter& owner = join(50ms);
    EXPECT_GE(owner.acquisition.wake_at(), beginning + 75ms);
    look(owner, beginning, LeaseScript::maybe_executed());
    EXPECT_LE(owner.acquisition.wake_at(), beginning + 50ms);
    look(owner, beginning + 10ms, LeaseScript::claim_refused(20'000));
    EXPECT_GE(owner.acquisition.wake_at(), beginning + 75ms) << "others poll on its behalf again";
}

TEST_F(WaitingLineTest, lets_fewer_and_fewer_look_while_looks_hang) {
    for (int i = 0; i < 300; ++i) join(50ms);
    std::size_t looking = 0;
    for (TimePoint now = beginning; now < beginning + 10s; now += 5ms) {
        for (Waiter& waiter : waiters_) {
            if (waiter.acquisition.is_polling() || now < waiter.acquisition.wake_at()) continue;
            line_.brief(waiter, waiter.acquisition, now);
            if (now < waiter.acquisition.wake_at()) continue;
            ASSERT_TRUE(waiter.acquisition.next_request(now));
            ++looking;
        }
        for (Waiter& waiter : waiters_) {
            if (waiter.woken && !waiter.acquisition.is_polling())
                line_.brief(waiter, waiter.acquisition, now);
            waiter.woken = false;
        }
    }
    EXPECT_GE(looking, 5U);
    EXPECT_LE(looking, 25U);
}

}  // namespace
