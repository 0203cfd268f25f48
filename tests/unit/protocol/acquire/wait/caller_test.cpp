// One caller, alone in its line and without a queue.
#include <kunci/engine/protocol/acquire/wait/caller.hpp>

#include "support/caller_script.hpp"
#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <set>
#include <stdexcept>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::Duration;
using kunci::Errc;
using kunci::Outcome;
using kunci::TimePoint;
using kunci::detail::protocol::Caller;
using kunci::detail::protocol::Lease;
using kunci::detail::protocol::LeaseTerms;
using kunci::detail::protocol::Request;
using kunci::detail::protocol::RetryPolicy;
using kunci::detail::protocol::Verb;
using kunci::test::LeaseScript;
using Result = kunci::detail::protocol::LeaseTry;

/// A server that answers after `latency`, and a client that is run against it until it is done.
class Attempt : public kunci::test::LineScript {
  public:
    explicit Attempt(Duration wait_timeout, Duration retry_interval = 50ms, LeaseTerms terms = {.ttl = 10s},
                     std::uint64_t seed = 2)
        : lease{kunci::LockKey{"lock:", "k"}, "token", terms, 1},
          script{*this, lease, {start, wait_timeout, retry_interval}, seed} {}

    using Server = std::function<Outcome(const Request&, TimePoint)>;

    Result run(const Server& server, Duration latency = 0ms) {
        for (script.advance(); !caller.is_over(); script.advance()) {
            if (const auto request = caller.next_request(now)) {
                // A caller that never pauses would stop this clock, and so hang the test.
                if (asked.size() > 100'000) throw std::runtime_error("the caller asks without end");
                asked.push_back(now);
                const Outcome outcome = server(*request, now);
                now += latency;
                caller.on_outcome(request->node, request->id, outcome, now);
            } else if (!caller.has_ended_step()) {
                now = std::max(now, caller.wake_at());
            }
        }
        if (caller.state() == Caller::State::granted) return Result::granted;
        return caller.is_refused() ? Result::refused : Result::failed;
    }

    [[nodiscard]] Duration elapsed() const { return now - start; }

    const TimePoint start = now;
    Lease lease;
    kunci::test::CallerScript script;
    Caller& caller = script.caller;
    std::vector<TimePoint> asked;
};

Outcome busy(const Request& request, TimePoint) {
    return request.verb == Verb::set ? LeaseScript::taken() : LeaseScript::claim_refused(60'000);
}

TEST(LoneCaller, without_patience_asks_once) {
    Attempt a{0ms};
    EXPECT_EQ(a.run(busy), Result::refused);
    EXPECT_EQ(a.asked.size(), 1U);
    EXPECT_EQ(a.caller.attempts(), 1U);
    EXPECT_EQ(a.elapsed(), 0ms);
}

TEST(LoneCaller, outlasts_an_unknown_error_only_without_a_limit_and_on_a_server_that_has_worked) {
    const auto run = [](Attempt& a, bool has_worked, const char* error) {
        a.server_has_worked = has_worked;
        return a.run([&](const Request&, TimePoint now) {
            return now < a.start + 1min ? LeaseScript::error(error) : LeaseScript::claimed();
        });
    };
    Attempt standby{Duration::max()};
    EXPECT_EQ(run(standby, true, "ERR quota"), Result::granted);
    EXPECT_LE(standby.asked.size(), 20U);
    EXPECT_LE(standby.elapsed(), 1min + 8s);

    Attempt limited{1h};
    EXPECT_EQ(run(limited, true, "ERR quota"), Result::failed);
    Attempt new_client{Duration::max()};
    EXPECT_EQ(run(new_client, false, "ERR quota"), Result::failed);
    Attempt forbidden{Duration::max()};
    EXPECT_EQ(run(forbidden, true, "NOPERM no"), Result::failed);
    EXPECT_EQ(limited.asked.size() + new_client.asked.size() + forbidden.asked.size(), 3U);
}

TEST(LoneCaller, of_a_redlock_outlasts_refused_logins_only_if_a_quorum_of_them_may_change) {
    for (const std::size_t fixed : {0U, 1U, 2U, 3U}) {
        Attempt standby{Duration::max(), 50ms, {.nodes = 3, .ttl = 10s}};
        standby.server_has_worked = true;
        const auto server = [&](const Request& request, TimePoint now) -> Outcome {
            kunci::Fault refusal = kunci::Fault::not_sent(Errc::wrong_password, "refused", "WRONGPASS");
            refusal.login_may_change = request.node >= fixed;
            if (!refusal.login_may_change || now < standby.start + 1min) return refusal;
            return request.verb == Verb::set ? LeaseScript::ok() : LeaseScript::claimed();
        };
        EXPECT_EQ(standby.run(server), fixed < 2 ? Result::granted : Result::failed) << fixed;
        EXPECT_LE(standby.asked.size(), 3 * 20U);
    }
}

TEST(LoneCaller, of_a_redlock_that_backs_off_from_an_unknown_error_gives_back_only_a_round_with_a_grant) {
    for (const std::size_t sound_nodes : {0U, 1U}) {
        Attempt standby{Duration::max(), 50ms, {.nodes = 3, .ttl = 10s}};
        standby.server_has_worked = true;
        const auto server = [&](const Request& request, TimePoint now) {
            if (request.node >= sound_nodes && now < standby.start + 1min)
                return LeaseScript::error("ERR quota");
            return request.verb == Verb::set ? LeaseScript::ok() : LeaseScript::claimed();
        };
        EXPECT_EQ(standby.run(server), Result::granted);
        EXPECT_LE(standby.asked.size(), 3 * 20U);
        EXPECT_EQ(standby.given_back.size(), sound_nodes == 0 ? 0 : standby.asked.size() / 3 - 1);
    }
}

TEST(LoneCaller, waits_exactly_as_long_as_it_was_told) {
    for (const Duration wait : {Duration{1ms}, Duration{30ms}, Duration{333ms}, Duration{1s}}) {
        Attempt a{wait};
        EXPECT_EQ(a.run(busy), Result::refused);
        EXPECT_EQ(a.elapsed(), wait);
    }
}

TEST(LoneCaller, looks_again_within_the_retry_interval_and_not_in_step) {
    Attempt a{10s, 100ms};
    a.run(busy);
    EXPECT_LE(a.asked.at(1) - a.asked.at(0), 50ms) << "a refused SET does not tell how long the key lives";
    Duration shortest = 1h;
    Duration longest = 0ms;
    for (std::size_t i = 2; i < a.asked.size(); ++i) {
        shortest = std::min(shortest, a.asked[i] - a.asked[i - 1]);
        longest = std::max(longest, a.asked[i] - a.asked[i - 1]);
    }
    EXPECT_GT(a.asked.size(), 50U);
    EXPECT_LE(longest, 100ms);
    EXPECT_GE(shortest, 50ms);
    EXPECT_GT(longest - shortest, 10ms);
}

TEST(LoneCaller, looks_right_after_the_holders_key_has_ended) {
    Attempt a{10s, 5s};
    const TimePoint free_at = a.start + 5300ms;
    const auto server = [&](const Request& request, TimePoint now) {
        if (now > free_at) return LeaseScript::claimed();
        if (request.verb == Verb::set) return LeaseScript::taken();
        return LeaseScript::claim_refused((free_at - now) / 1ms);
    };
    EXPECT_EQ(a.run(server), Result::granted);
    EXPECT_LE(a.now, free_at + 2ms);
}

TEST(LoneCaller, keeps_one_token_for_the_whole_wait) {
    Attempt a{1s};
    a.run([](const Request& request, TimePoint now) {
        EXPECT_EQ(request.command[request.verb == Verb::set ? 2 : 4], "token");
        return busy(request, now);
    });
    EXPECT_GT(a.asked.size(), 5U);
}

TEST(LoneCaller, waits_out_a_passing_trouble) {
    Attempt a{5s};
    const auto server = [&](const Request&, TimePoint now) {
        return now < a.start + 2s ? LeaseScript::error("LOADING Redis is loading the dataset in memory")
                                  : LeaseScript::ok();
    };
    EXPECT_EQ(a.run(server), Result::granted);
    EXPECT_LE(a.elapsed(), 2050ms);
}

TEST(LoneCaller, soon_asks_for_the_holders_ttl_when_a_set_after_a_trouble_is_refused) {
    Attempt a{1min, 20s};
    a.run([&](const Request& request, TimePoint now) {
        return a.asked.size() == 1 ? LeaseScript::error("LOADING") : busy(request, now);
    });
    EXPECT_LE(a.asked.at(2) - a.asked.at(1), 50ms);
}

TEST(LoneCaller, does_not_hammer_a_server_that_cuts_every_connection) {
    Attempt a{2s};
    const auto cuts = [](const Request&, TimePoint) { return LeaseScript::maybe_executed(); };
    EXPECT_EQ(a.run(cuts), Result::failed);
    EXPECT_EQ(a.elapsed(), 2s);
    EXPECT_LE(a.asked.size(), 2U * 2s / 25ms);  // each try asks twice
}

TEST(LoneCaller, does_not_overflow_on_a_holder_that_lives_almost_for_ever) {
    Attempt a{300ms};
    const auto server = [](const Request& request, TimePoint) {
        return request.verb == Verb::set
                   ? LeaseScript::taken()
                   : LeaseScript::claim_refused(std::numeric_limits<std::int64_t>::max());
    };
    EXPECT_EQ(a.run(server), Result::refused);
    EXPECT_EQ(a.elapsed(), 300ms);
    EXPECT_LE(a.asked.size(), 13U);
}

TEST(LoneCaller, tells_the_trouble_when_it_does_not_pass) {
    Attempt a{500ms};
    const auto loading = [](const Request&, TimePoint) {
        return LeaseScript::error("LOADING Redis is loading the dataset in memory");
    };
    EXPECT_EQ(a.run(loading), Result::failed);
    EXPECT_EQ(a.elapsed(), 500ms);
    EXPECT_EQ(a.lease.verdict().code, Errc::loading);
    EXPECT_EQ(a.lease.verdict().code_word, "LOADING");
}

TEST(LoneCaller, tells_the_trouble_though_the_last_try_was_cut_off_by_the_end_of_the_wait) {
    Attempt a{500ms, 50ms, {.ttl = 10s, .operation_timeout = 200ms}};
    const auto then_hangs = [&](const Request& request, TimePoint now) {
        if (now < a.start + 400ms)
            return LeaseScript::error("LOADING Redis is loading the dataset in memory");
        a.now = request.deadline;
        return LeaseScript::maybe_executed();
    };
    EXPECT_EQ(a.run(then_hangs), Result::failed);
    EXPECT_EQ(a.elapsed(), 500ms);
    const auto& report = a.caller.report();
    EXPECT_EQ(report.verdict().code, Errc::loading);
    EXPECT_EQ(report.times(), a.asked.size() - 1);
    EXPECT_TRUE(report.last_was_cut_off());
    EXPECT_TRUE(a.lease.may_hold_a_key()) << "what the last try may have left must be cleaned up";
}

TEST(LoneCaller, tells_that_the_server_hangs_when_a_try_had_its_whole_time) {
    Attempt a{1s, 50ms, {.ttl = 10s, .operation_timeout = 200ms}};
    const auto then_hangs = [&](const Request& request, TimePoint now) {
        if (now < a.start + 400ms)
            return LeaseScript::error("LOADING Redis is loading the dataset in memory");
        a.now = request.deadline;
        return LeaseScript::maybe_executed();
    };
    EXPECT_EQ(a.run(then_hangs), Result::failed);
    EXPECT_EQ(a.caller.report().verdict().code, Errc::maybe_executed);
    EXPECT_TRUE(a.caller.report().last_was_cut_off());
}

TEST(LoneCaller, stays_refused_though_the_last_try_was_cut_off_by_the_end_of_the_wait) {
    Attempt a{500ms, 50ms, {.ttl = 10s, .operation_timeout = 200ms}};
    const auto then_hangs = [&](const Request& request, TimePoint now) {
        if (now < a.start + 400ms) return busy(request, now);
        a.now = request.deadline;
        return LeaseScript::maybe_executed();
    };
    EXPECT_EQ(a.run(then_hangs), Result::refused);
    EXPECT_TRUE(a.caller.report().last_was_cut_off());
}

TEST(LoneCaller, tells_what_its_only_try_was_told_though_it_was_cut_off) {
    Attempt a{150ms, 50ms, {.ttl = 10s, .operation_timeout = 200ms}};
    const auto hangs = [&](const Request& request, TimePoint) {
        a.now = request.deadline;
        return LeaseScript::maybe_executed();
    };
    EXPECT_EQ(a.run(hangs), Result::failed);
    EXPECT_EQ(a.asked.size(), 1U);
    EXPECT_EQ(a.caller.report().verdict().code, Errc::maybe_executed);
}

TEST(LoneCaller, does_not_wait_for_what_waiting_cannot_mend) {
    Attempt a{10s};
    const auto denied = [](const Request&, TimePoint) {
        return LeaseScript::error("NOPERM this user has no permissions to run the 'set' command");
    };
    EXPECT_EQ(a.run(denied), Result::failed);
    EXPECT_EQ(a.asked.size(), 1U);
    EXPECT_EQ(a.elapsed(), 0ms);
}

TEST(LoneCaller, is_not_locked_out_by_its_own_lost_reply) {
    Attempt a{3s};
    bool set = false;
    const auto server = [&](const Request& request, TimePoint) {
        if (request.verb == Verb::claim) return set ? LeaseScript::claimed() : LeaseScript::unreachable();
        set = true;  // executed, and the reply is lost
        a.now = request.deadline;
        return LeaseScript::maybe_executed();
    };
    EXPECT_EQ(a.run(server), Result::granted);
    EXPECT_LE(a.elapsed(), 1s);
}

TEST(LoneCaller, ends_in_time_when_the_server_hangs) {
    Attempt a{400ms, 50ms, {.ttl = 30s, .operation_timeout = 200ms}};
    const auto hangs = [&](const Request& request, TimePoint) {
        a.now = request.deadline;
        return LeaseScript::maybe_executed();
    };
    EXPECT_EQ(a.run(hangs), Result::failed);
    EXPECT_EQ(a.elapsed(), 400ms);
    EXPECT_EQ(a.asked.size(), 2U);
    EXPECT_TRUE(a.lease.may_hold_a_key());
}

TEST(LoneCaller, recalls_only_the_request_that_nothing_follows) {
    Attempt a{400ms, 50ms, {.ttl = 30s, .operation_timeout = 150ms}};
    std::vector<bool> recall;
    a.run([&](const Request& request, TimePoint) {
        recall.push_back(request.recall);
        a.now = request.deadline;
        return LeaseScript::maybe_executed();
    });
    EXPECT_EQ(recall, (std::vector<bool>{false, false, true}));
}

TEST(LoneCaller, never_claims_again_what_may_have_been_recalled) {
    for (const Duration wait :
         {Duration{0ms}, Duration{1ms}, Duration{70ms}, Duration{200ms}, Duration{777ms}}) {
        Attempt a{wait, 50ms, {.ttl = 30s, .operation_timeout = 200ms}};
        bool recalled = false;
        a.run([&](const Request& request, TimePoint) {
            EXPECT_FALSE(recalled) << wait.count();
            recalled = request.recall;
            a.now = request.deadline;  // the connection recalls at its deadline
            return LeaseScript::maybe_executed();
        });
        EXPECT_TRUE(recalled);
    }
}

TEST(LoneCaller, gives_a_very_short_wait_one_fair_try) {
    Attempt a{1ms};
    const auto slow = [&](const Request&, TimePoint) { return LeaseScript::ok(); };
    EXPECT_EQ(a.run(slow, 20ms), Result::granted);
}

TEST(LoneCaller, claims_again_what_was_granted_too_late) {
    Attempt a{5s, 50ms, {.ttl = 100ms, .operation_timeout = 2s}};
    int asked = 0;
    const auto server = [&](const Request& request, TimePoint) {
        ++asked;
        if (request.verb == Verb::set) {
            a.now += 100ms;  // the lease is over when this arrives
            return LeaseScript::ok();
        }
        return LeaseScript::claimed();
    };
    EXPECT_EQ(a.run(server), Result::granted);
    EXPECT_EQ(asked, 2);
}

TEST(LoneCaller, waits_without_limit_when_told_so) {
    Attempt a{Duration::max(), 1h};
    const auto server = [&](const Request& request, TimePoint now) {
        return now < a.start + 24h * 365 ? busy(request, now) : LeaseScript::claimed();
    };
    EXPECT_EQ(a.run([&](const Request& request, TimePoint now) {
        return request.verb == Verb::set   ? LeaseScript::taken()
               : now < a.start + 24h * 365 ? LeaseScript::claim_refused(-1)
                                           : server(request, now);
    }),
              Result::granted);
}

Outcome refusal_of(const Request& request, std::int64_t holder_ttl) {
    return request.verb == Verb::set ? LeaseScript::taken() : LeaseScript::claim_refused(holder_ttl);
}

TEST(LoneCaller, begins_no_try_whose_answer_would_come_too_late) {
    for (const auto wait : {101ms, 333ms, 1000ms}) {
        Attempt a{wait};
        EXPECT_EQ(a.run([](const Request& request, TimePoint) { return refusal_of(request, 60'000); }, 8ms),
                  Result::refused);
        EXPECT_EQ(a.elapsed(), wait);
        EXPECT_LE(a.asked.back() + 2 * 8ms, a.start + wait);
    }
}

TEST(LoneCaller, stays_refused_though_the_last_try_could_not_be_sent_in_time) {
    Attempt a{500ms};
    const auto crowded = [&](const Request& request, TimePoint) -> Outcome {
        if (a.asked.size() < 4) return refusal_of(request, 7'000);
        return kunci::Fault::not_sent(Errc::not_sent_in_time, "other commands held the connection");
    };
    EXPECT_EQ(a.run(crowded), Result::refused);
    EXPECT_EQ(a.caller.report().verdict().holder_ttl, 7s);
}

/// How many troubles a wait of `time` tells, whose server answers like that.
std::size_t troubles(Duration time, const Attempt::Server& server) {
    Attempt a{time};
    kunci::detail::protocol::TroubleThrottle throttle;
    std::size_t told = 0;
    a.run([&](const Request& request, TimePoint now) {
        Outcome outcome = server(request, now);
        if (throttle.is_news(interpret(request.verb, outcome, "token").code, now)) ++told;
        return outcome;
    });
    return told;
}

// redis/redis#4850
TEST(LoneCaller, tells_a_trouble_at_once_and_then_every_ten_seconds) {
    const auto refused = [](const Request&, TimePoint) { return LeaseScript::unreachable(); };
    EXPECT_EQ(troubles(1ms, refused), 1U);
    EXPECT_EQ(troubles(9s, refused), 1U);
    EXPECT_EQ(troubles(61s, refused), 7U);
}

// redis/redis#4850
TEST(LoneCaller, tells_another_trouble_but_none_more_often_than_once_a_second) {
    int asked = 0;
    const auto either = [&](const Request&, TimePoint) {
        return ++asked % 2 == 0 ? LeaseScript::unreachable() : LeaseScript::error("LOADING dataset");
    };
    const std::size_t told = troubles(10s, either);
    EXPECT_GE(told, 8U);
    EXPECT_LE(told, 10U);
}

TEST(LoneCaller, ends_at_once_when_it_is_cancelled) {
    Attempt a{10s};
    const auto request = a.caller.next_request(a.now);
    a.caller.on_outcome(0, request->id, LeaseScript::taken(), a.now);
    a.script.advance();
    a.caller.cancel();
    EXPECT_EQ(a.caller.state(), Caller::State::cancelled);
    EXPECT_FALSE(a.caller.next_request(a.now + 1h).has_value());
}

TEST(LoneCaller, looks_again_within_a_second_after_a_look_that_failed) {
    for (const Outcome& failure :
         {LeaseScript::unreachable(), LeaseScript::maybe_executed(),
          Outcome{kunci::Fault::not_sent(Errc::not_sent_in_time, "other commands held the connection")}}) {
        Attempt a{10h, 1h};
        const auto then_fails = [&](const Request& request, TimePoint) -> Outcome {
            if (a.asked.size() == 3) return failure;
            if (a.asked.size() <= 4) return refusal_of(request, 30'000);
            return request.verb == Verb::set ? LeaseScript::ok() : LeaseScript::claimed();
        };
        EXPECT_EQ(a.run(then_fails), Result::granted);
        EXPECT_LE(a.asked[3] - a.asked[2], 1s);
    }
}

/// Five nodes on which others have so many votes each, in turns.
Outcome split(const Request& request, TimePoint) {
    const auto holder = static_cast<std::int64_t>(request.node % 3 + 1);
    return request.verb == Verb::set ? LeaseScript::taken() : LeaseScript::claim_refused(60'000, holder);
}

TEST(CallerOnFiveNodes, asks_again_after_a_split_vote_though_it_does_not_wait) {
    Attempt a{0ms, 50ms, {.nodes = 5, .ttl = 10s}};
    std::size_t rounds = 0;
    const auto server = [&](const Request& request, TimePoint now) {
        rounds += request.node == 0 ? 1 : 0;
        if (rounds == 1) return request.node < 2 ? LeaseScript::ok() : LeaseScript::taken();
        return rounds < 4 ? split(request, now) : LeaseScript::claimed();
    };
    EXPECT_EQ(a.run(server), Result::granted);
    EXPECT_EQ(rounds, 4U);
    EXPECT_LT(a.elapsed(), 150ms);
}

TEST(CallerOnFiveNodes, pauses_for_a_random_time_when_the_vote_stays_split) {
    constexpr std::size_t clients = 10;
    std::set<Duration::rep> pauses;
    for (std::uint64_t seed = 1; seed <= clients; ++seed) {
        Attempt a{0ms, 50ms, {.nodes = 5, .ttl = 10s}, seed};
        std::size_t rounds = 0;
        const auto server = [&](const Request& request, TimePoint now) {
            rounds += request.node == 0 ? 1 : 0;
            if (rounds == 1) return request.node < 2 ? LeaseScript::ok() : LeaseScript::taken();
            return rounds == 2 ? split(request, now) : LeaseScript::claimed();
        };
        ASSERT_EQ(a.run(server), Result::granted);
        pauses.insert(a.elapsed().count());
    }
    EXPECT_EQ(pauses.size(), clients) << "clients that retry in step split the vote again";
}

TEST(CallerOnFiveNodes, does_not_take_its_own_earlier_round_for_a_holder) {
    Attempt a{0ms, 50ms, {.nodes = 5, .ttl = 10s}};
    std::size_t rounds = 0;
    const auto server = [&](const Request& request, TimePoint) {
        rounds += request.node == 0 ? 1 : 0;
        if (rounds == 1) return request.node < 2 ? LeaseScript::ok() : LeaseScript::taken();
        return rounds == 2 ? LeaseScript::claim_refused(9999, kunci::detail::scripts::holder_digest("token"))
                           : LeaseScript::claimed();
    };
    EXPECT_EQ(a.run(server), Result::granted);
    EXPECT_EQ(rounds, 3U);
}

TEST(CallerOnFiveNodes, does_not_ask_for_ever_when_nobody_gets_a_quorum) {
    Attempt a{0ms, 50ms, {.nodes = 5, .ttl = 10s}};
    EXPECT_EQ(a.run([](const Request& request, TimePoint now) {
        return request.node == 0 && request.verb == Verb::set ? LeaseScript::ok() : split(request, now);
    }),
              Result::refused);
    EXPECT_LT(a.asked.size(), 5U * 20U);
    EXPECT_LT(a.elapsed(), 1s);
}

}  // namespace
