// How often, and for how long, the background repeats one release.
#include <kunci/engine/protocol/release/owed_release.hpp>

#include "support/background_script.hpp"
#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <vector>

namespace kunci::detail::protocol::owed_release_test {

using namespace std::chrono_literals;
using test::BackgroundScript;
using test::LeaseScript;

LeaseScript held(const LeaseTerms& terms) {
    LeaseScript s{terms};
    s.acquire();
    return s;
}

/// Its acquire has had no answer.
LeaseScript in_doubt(Duration ttl, Duration timeout = 200ms) {
    LeaseScript s{{.ttl = ttl, .operation_timeout = timeout}};
    s.lease.begin({});
    static_cast<void>(s.request());
    return s;
}

std::vector<TimePoint> times_of_releases(const LeaseScript& s, const Outcome& answer) {
    return BackgroundScript{s}.run_to_the_end(BackgroundScript::always(answer));
}

TEST(OwedReleaseTest, is_repeated_for_one_ttl_with_growing_pauses) {
    for (const Outcome& failure :
         {LeaseScript::unreachable(), LeaseScript::error("READONLY You can't write")}) {
        const LeaseScript s = held({.ttl = 10s});
        const auto asked = times_of_releases(s, failure);
        EXPECT_GE(asked.size(), 10U);
        EXPECT_LE(asked.size(), 20U);
        EXPECT_EQ(asked.back(), s.now + 10s);
    }
}

TEST(OwedReleaseTest, is_repeated_at_once_after_a_broken_connection_but_only_once) {
    BackgroundScript background{held({})};
    EXPECT_FALSE(background.answer(background.requests().at(0), LeaseScript::maybe_executed()).has_failed);
    EXPECT_TRUE(background.answer(background.requests().at(0), LeaseScript::maybe_executed()).has_failed);
    EXPECT_TRUE(background.requests().empty());
}

TEST(OwedReleaseTest, does_without_the_hand_over_if_that_is_refused) {
    BackgroundScript background{held({.hand_off = true})};
    const Request first = background.requests().at(0);
    ASSERT_TRUE(scripts::hand_over.is_named_by(first.command[1]));
    background.answer(first, LeaseScript::error("NOPERM No permissions to access a key"));
    EXPECT_TRUE(scripts::release.is_named_by(background.requests().at(0).command[1]));
}

TEST(OwedReleaseTest, has_follow_ups_for_one_ttl_while_an_acquire_may_yet_be_executed) {
    const LeaseScript s = in_doubt(10s);
    const auto asked = times_of_releases(s, LeaseScript::integer(0));
    EXPECT_EQ(asked.front(), s.now);
    EXPECT_LE(asked.at(1), s.now + 50ms) << "what is late is most often not very late";
    for (std::size_t i = 1; i < asked.size(); ++i) {
        EXPECT_LE(asked[i] - asked[i - 1], 200ms) << "one operation timeout";
    }
    for (std::size_t i = 1; i + 1 < asked.size(); ++i) EXPECT_GE(asked[i] - asked[i - 1], 50ms);
    EXPECT_EQ(asked.back(), s.now + 10s) << "sooner it would leave what comes after it";
}

TEST(OwedReleaseTest, has_follow_ups_for_no_longer_than_a_command_can_be_under_way) {
    const LeaseScript s = in_doubt(72h);
    EXPECT_EQ(times_of_releases(s, LeaseScript::integer(0)).back(), s.now + 90s);
}

TEST(OwedReleaseTest, waits_briefly_for_its_answer_though_a_command_may_take_for_ever) {
    BackgroundScript background{held({.ttl = 72h, .operation_timeout = Duration::max()})};
    EXPECT_LE(background.requests().at(0).deadline, background.now + 5s);
}

TEST(OwedReleaseTest, is_sent_a_last_time_after_its_ttl_though_the_attempt_before_took_long) {
    BackgroundScript background{in_doubt(1s)};
    const TimePoint end = background.now + 1s;
    background.now = end - 100ms;
    const Request before = background.requests().at(0);
    background.now = end + 50ms;
    background.answer(before, LeaseScript::unreachable());
    const Request last = background.requests().at(0);
    EXPECT_EQ(last.deadline, end + 200ms);
    background.answer(last, LeaseScript::unreachable());
    EXPECT_EQ(background.owed.size(), 0U);
}

TEST(OwedReleaseTest, has_a_follow_up_soon_after_an_outage_has_ended) {
    BackgroundScript background{in_doubt(60s, 1s)};
    for (int i = 0; i < 10; ++i) {
        background.run(BackgroundScript::always(LeaseScript::unreachable()));
        background.now = background.owed.wake_at();
    }
    background.run(BackgroundScript::always(LeaseScript::integer(0)));
    EXPECT_EQ(background.owed.wake_at(), background.now + 50ms) << "what the outage held up comes now";
}

}  // namespace kunci::detail::protocol::owed_release_test
