#include <kunci/engine/protocol/tenure.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <functional>
#include <utility>

namespace {

using namespace std::chrono_literals;
using kunci::TimePoint;
using kunci::detail::protocol::LeaseRelease;
using kunci::detail::protocol::LeaseTerms;
using kunci::detail::protocol::Request;
using kunci::detail::protocol::Tenure;
using kunci::detail::protocol::Verb;
using kunci::test::LeaseScript;
using kunci::test::line_of;

constexpr LeaseTerms ten_second_tenure{.ttl = 10s};

class TenureTest : public testing::Test {
  protected:
    static Tenure granted(TimePoint now, LeaseTerms terms = ten_second_tenure) {
        LeaseScript script{terms};
        script.now = now;
        script.acquire();
        return Tenure{std::move(script.lease)};
    }

    Request refresh_under_way() {
        now_ = tenure_.wake_at();
        return tenure_.next_request(now_).value();
    }

    const kunci::detail::protocol::Verdict* answer(const Request& request, const kunci::Outcome& outcome) {
        return tenure_.on_outcome(request.node, request.id, outcome, now_);
    }

    /// As its holder does it; `meanwhile` happens before the answer comes.
    LeaseRelease release(const kunci::Outcome& outcome, const std::function<void()>& meanwhile = [] {}) {
        auto lease = tenure_.begin_release();
        lease.release(now_, now_ + 1s);
        const Request request = lease.next_request(now_).value();
        EXPECT_EQ(request.verb, Verb::release);
        meanwhile();
        lease.on_outcome(request.node, request.id, outcome, now_);
        const LeaseRelease result = lease.release_state();
        tenure_.end_release(std::move(lease));
        return result;
    }

    TimePoint now_{1h};
    Tenure tenure_ = granted(now_);
};

TEST_F(TenureTest, is_refreshed_as_long_as_it_is_held) {
    const auto refresh = refresh_under_way();
    EXPECT_EQ(refresh.verb, Verb::refresh);
    const auto* verdict = answer(refresh, LeaseScript::integer(6000));
    ASSERT_NE(verdict, nullptr);
    EXPECT_EQ(verdict->answer, kunci::detail::protocol::Verdict::Answer::yes);
    EXPECT_TRUE(tenure_.held(now_));
    EXPECT_FALSE(tenure_.take_loss());
    EXPECT_FALSE(tenure_.has_remains());
}

// From one refresh to the next, little is kept of it.
TEST_F(TenureTest, goes_on_from_its_compact_form_as_before) {
    const LeaseTerms terms{.ttl = 9s, .max_hold = 60s, .hold_at_least = 50s, .fencing = true};
    LeaseScript script{terms};
    script.lease.begin({});
    // An attempt without an answer, which may be executed yet, and one that succeeds.
    script.answer(script.request(), LeaseScript::maybe_executed());
    script.answer(script.request(),
                  kunci::Reply::array({kunci::Reply::integer(1), kunci::Reply::integer(-2),
                                       kunci::Reply::integer(77), kunci::Reply::integer(5)}));
    tenure_ = Tenure{std::move(script.lease)};
    const TimePoint begun = now_;
    int refreshes = 0;
    while (tenure_.wake_at() < tenure_.valid_until()) {
        const TimePoint last = std::exchange(now_, tenure_.wake_at());
        EXPECT_GT(now_ - last, 2s);
        EXPECT_FALSE(tenure_.next_request(now_ - 1ms));
        const Request refresh = tenure_.next_request(now_).value();
        EXPECT_EQ(line_of(refresh.command).substr(0, 8), "EVALSHA ");
        EXPECT_TRUE(line_of(refresh.command).ends_with(" lock:k token 9000"));
        EXPECT_FALSE(tenure_.next_request(now_)) << "one at a time";
        EXPECT_EQ(answer(refresh, LeaseScript::integer(6000))->answer,
                  kunci::detail::protocol::Verdict::Answer::yes);
        tenure_.compact();
        EXPECT_EQ(tenure_.valid_until(), now_ + terms.validity());
        ++refreshes;
    }
    EXPECT_GE(refreshes, 20) << "one each third of the ttl";
    EXPECT_LT(now_, begun + 60s) << "none after max_hold";
    EXPECT_EQ(tenure_.grant().fencing_token, kunci::FencingToken{77});
    EXPECT_TRUE(tenure_.key_on_nodes().in_doubt.has(0));
    EXPECT_TRUE(tenure_.end(now_));
    EXPECT_EQ(release(LeaseScript::integer(1)), LeaseRelease::released);
    EXPECT_TRUE(tenure_.has_remains()) << "the first attempt";
}

TEST_F(TenureTest, is_not_refreshed_after_its_longest_hold_though_its_driver_comes_late) {
    tenure_ = granted(now_, {.ttl = 9s, .max_hold = 5s});
    EXPECT_LT(tenure_.wake_at(), now_ + 5s);
    now_ += 5s;
    EXPECT_FALSE(tenure_.next_request(now_));
    EXPECT_EQ(tenure_.wake_at(), tenure_.valid_until());
}

TEST_F(TenureTest, keeps_the_lock_taken_for_its_least_hold) {
    const TimePoint begun = now_;
    tenure_ = granted(now_, {.ttl = 10s, .hold_at_least = 50s});
    now_ += 3s;
    tenure_.end(now_);
    auto lease = tenure_.begin_release();
    lease.release(now_, now_ + 1s);
    EXPECT_TRUE(line_of(lease.next_request(now_).value().command).ends_with(" lock:k token 47000"));
    EXPECT_EQ(tenure_.grant().taken_until, begun + 50s);
}

TEST_F(TenureTest, that_was_lost_leaves_nothing_taken_for_its_least_hold) {
    tenure_ = granted(now_, {.ttl = 10s, .hold_at_least = 50s});
    refresh_under_way();
    now_ = tenure_.valid_until();
    ASSERT_FALSE(tenure_.held(now_));
    auto remains = tenure_.take_remains().value();
    remains.forget_requests();
    remains.release(now_, now_ + 1s);
    EXPECT_TRUE(line_of(remains.next_request(now_).value().command).ends_with(" lock:k token"));
}

TEST_F(TenureTest, is_lost_when_its_time_is_over_though_little_is_known_of_it) {
    now_ = tenure_.wake_at();
    answer(tenure_.next_request(now_).value(), LeaseScript::integer(6000));
    tenure_.compact();
    now_ = tenure_.valid_until() - 1ms;
    EXPECT_TRUE(tenure_.held(now_));
    now_ += 1ms;
    EXPECT_FALSE(tenure_.held(now_));
    EXPECT_TRUE(tenure_.was_lost() && tenure_.take_loss());
    EXPECT_FALSE(tenure_.has_remains()) << "its key has expired";
    EXPECT_FALSE(tenure_.next_request(now_));
}

TEST_F(TenureTest, gives_out_its_loss_once) {
    now_ = tenure_.valid_until();
    EXPECT_FALSE(tenure_.held(now_));
    EXPECT_TRUE(tenure_.take_loss());
    EXPECT_FALSE(tenure_.take_loss());
    EXPECT_EQ(tenure_.valid_until(), now_);
    EXPECT_FALSE(tenure_.next_request(now_));
}

TEST_F(TenureTest, has_a_loss_to_tell_when_its_holder_ends_it_too_late) {
    now_ = tenure_.valid_until();
    EXPECT_FALSE(tenure_.end(now_));
    EXPECT_TRUE(tenure_.take_loss());
}

TEST_F(TenureTest, has_no_loss_to_tell_when_its_holder_ends_it_in_time) {
    EXPECT_TRUE(tenure_.end(now_));
    now_ += 1h;
    EXPECT_FALSE(tenure_.held(now_));
    EXPECT_FALSE(tenure_.take_loss());
}

TEST_F(TenureTest, says_nothing_of_a_refresh_that_succeeds_when_it_is_over) {
    const auto refresh = refresh_under_way();
    now_ = tenure_.valid_until();
    EXPECT_EQ(answer(refresh, LeaseScript::integer(1)), nullptr);
    EXPECT_FALSE(tenure_.held(now_));
}

TEST_F(TenureTest, is_never_refreshed_once_its_holder_has_ended_it) {
    now_ = tenure_.wake_at();
    tenure_.end(now_);
    EXPECT_FALSE(tenure_.next_request(now_));
    EXPECT_EQ(release(LeaseScript::integer(1)), LeaseRelease::released);
    EXPECT_FALSE(tenure_.next_request(now_));
    EXPECT_TRUE(tenure_.is_finished());
    EXPECT_FALSE(tenure_.has_remains());
}

TEST_F(TenureTest, leaves_to_the_background_what_may_yet_prolong_a_lost_lease) {
    refresh_under_way();
    now_ = tenure_.valid_until();
    EXPECT_FALSE(tenure_.held(now_));
    EXPECT_TRUE(tenure_.has_remains());
    EXPECT_TRUE(kunci::test::may_revive(tenure_.take_remains().value()));
    EXPECT_FALSE(tenure_.has_remains()) << "once";
}

TEST_F(TenureTest, leaves_nothing_to_the_background_while_its_holder_releases_it) {
    const auto refresh = refresh_under_way();
    tenure_.end(now_);
    EXPECT_FALSE(tenure_.has_remains()) << "its release comes next";
    release(LeaseScript::integer(1), [&] {
        EXPECT_FALSE(tenure_.has_remains());
        EXPECT_EQ(answer(refresh, LeaseScript::integer(1)), nullptr);
    });
    EXPECT_FALSE(tenure_.has_remains()) << "the key is gone, so the refresh finds nothing";
}

TEST_F(TenureTest, leaves_to_the_background_what_was_abandoned_without_a_certain_release) {
    tenure_.end(now_);
    release(LeaseScript::unreachable());
    EXPECT_FALSE(tenure_.is_finished()) << "its holder may try again";
    EXPECT_FALSE(tenure_.has_remains());
    tenure_.abandon(now_);
    EXPECT_TRUE(tenure_.is_finished());
    EXPECT_TRUE(tenure_.has_remains());
    EXPECT_TRUE(tenure_.take_remains().value().may_hold_a_key());
    EXPECT_FALSE(tenure_.has_remains());
}

TEST_F(TenureTest, with_a_lock_delay_is_released_after_a_loss_only_when_its_holder_lets_go) {
    tenure_ = granted(now_, {.ttl = 10s, .lock_delay = 5s});
    const Request refresh = refresh_under_way();
    EXPECT_EQ(refresh.command[5], "15000");
    answer(refresh, LeaseScript::maybe_executed());
    now_ += 10s;
    ASSERT_FALSE(tenure_.held(now_));
    EXPECT_FALSE(tenure_.has_remains());
    tenure_.abandon(now_);
    EXPECT_TRUE(tenure_.has_remains());
}

TEST_F(TenureTest, remembers_its_failed_releases_though_the_background_has_a_copy) {
    const auto release_everywhere = [&](const kunci::Outcome& outcome) {
        auto lease = tenure_.begin_release();
        lease.release(now_, now_);
        while (const auto request = lease.next_request(now_))
            lease.on_outcome(request->node, request->id, outcome, now_);
        const LeaseRelease result = lease.release_state();
        tenure_.end_release(std::move(lease));
        return result;
    };
    for (const std::size_t nodes : {1U, 3U}) {
        SCOPED_TRACE(nodes);
        tenure_ = granted(now_, {.nodes = nodes, .ttl = 10s});
        refresh_under_way();  // it may revive a key, so the background must watch
        ASSERT_TRUE(tenure_.end(now_));
        EXPECT_EQ(release_everywhere(LeaseScript::unreachable()), LeaseRelease::unknown);
        EXPECT_FALSE(tenure_.has_remains()) << "a release in the background would look like a loss";
        EXPECT_EQ(release_everywhere(LeaseScript::maybe_executed()), LeaseRelease::unknown);
        ASSERT_TRUE(tenure_.take_remains());
        EXPECT_EQ(release_everywhere(LeaseScript::unreachable()), LeaseRelease::unknown);
        // The key is gone, but a release of ours may have deleted it.
        EXPECT_EQ(release_everywhere(LeaseScript::integer(0)), LeaseRelease::released);
    }
}

TEST_F(TenureTest,
       of_a_redlock_leaves_the_rest_to_the_background_when_its_holder_stops_repeating_the_release) {
    LeaseScript s{{.nodes = 3, .ttl = 10s}};
    s.lease.begin({});
    for (const Request& each : s.requests()) {
        if (each.node != 2) s.answer(each, LeaseScript::ok());
    }
    tenure_ = Tenure{std::move(s.lease)};
    ASSERT_TRUE(tenure_.end(now_));
    auto lease = tenure_.begin_release();
    lease.release(now_, now_);
    while (const auto request = lease.next_request(now_))
        lease.on_outcome(request->node, request->id, LeaseScript::unreachable(), now_);
    tenure_.end_release(std::move(lease));
    EXPECT_TRUE(tenure_.take_remains().value().leaves_keys_to(tenure_.holder()));
    tenure_.abandon(now_);
    EXPECT_FALSE(tenure_.take_remains().value().leaves_keys_to(tenure_.holder()));
    EXPECT_FALSE(tenure_.has_remains());
}

}  // namespace
