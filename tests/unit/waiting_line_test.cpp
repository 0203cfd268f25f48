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

/// Somebody who waits, without a thread.
struct Waiter final : WaitingLine::Place {
    explicit Waiter(Duration interval, Duration wait = 100h)
        : Place{interval, terms},
          lease{kunci::LockKey{"", "k"}, "t", terms, 1},
          acquisition{lease, {beginning, wait, interval}, 1} {}
    void wake() noexcept override { woken = true; }

    static constexpr kunci::protocol::LeaseTerms terms{};
    Lease lease;
    Acquisition acquisition;
    bool woken = false;
};

class WaitingLineTest : public testing::Test {
  protected:
    Waiter& join(Duration interval, TimePoint now = beginning, Duration wait = 100h) {
        Waiter& waiter = waiters_.emplace_back(interval, wait);
        const bool is_first = line_.empty();
        line_.join(waiter);
        if (is_first) {
            look(waiter, now, LeaseScript::taken());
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

    std::list<Waiter> waiters_;
    WaitingLine line_;
};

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
