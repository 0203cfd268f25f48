// The first waiter of a hot lock sends its claim with a poll, and a release answers it with a receipt.
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/protocol/acquire/queue/claim_ahead.hpp>
#include <kunci/engine/protocol/client/client_state.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/time.hpp>

#include "support/background_script.hpp"
#include "support/lease_script.hpp"
#include "support/queue_replies.hpp"
#include "support/scripted_waiter.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::protocol::claim_ahead_test {

using namespace std::chrono_literals;
using test::LeaseScript;
using test::queued;
using test::scripted::name_of;
using test::scripted::Waiter;
using test::scripted::Words;
using Process = test::LineScript;

/// Its release sends a message.
constexpr LeaseTerms plain{.max_hold = 1h, .hand_off = true};

struct SentClaim {
    std::string ttl;
    std::string receipt;
    std::string token;
};

/// Returns the claim that the last poll has carried.
[[nodiscard]] std::optional<SentClaim> claim_of(const Waiter& waiter) {
    const Command& poll = waiter.sent.at(0).command;
    EXPECT_EQ(name_of(poll), "queue_up");
    if (poll[poll.size() - 3] != "claims") return std::nullopt;
    SentClaim claim;
    std::istringstream{std::string{poll[poll.size() - 1]}} >> claim.ttl >> claim.receipt >> claim.token;
    return claim;
}

/// Sends the poll that is due, and leaves it unanswered.
[[nodiscard]] Request begin_poll(Waiter& waiter) {
    waiter.advance();
    waiter.sent = {waiter.caller.next_request(waiter.client.now).value()};
    return waiter.sent.front();
}

/// A waiter that has found a hot lock taken. Its next step is the poll that joins the queue.
class ClaimAheadTest : public ::testing::Test {
  protected:
    ClaimAheadTest() { waiter_.poll({LeaseScript::taken()}); }

    /// Joins as the first waiter.
    SentClaim claim_ahead(Duration round_trip = {}) {
        waiter_.poll({queued(0)}, round_trip);
        return claim_of(waiter_).value();
    }

    /// Returns whether the waiter gets the lock without another request. If not, its claim is refused.
    [[nodiscard]] bool takes_receipt() {
        const Words sent = waiter_.poll({LeaseScript::claim_refused(9000)});
        EXPECT_EQ(sent, waiter_.is_granted() ? Words{} : Words{"claim"});
        return waiter_.is_granted();
    }

    /// The name must go first. Otherwise a grant could come between the two.
    void expect_given_up(const SentClaim& claim) const {
        const std::string name{process_.news.channel.name_of_waiter(claim.token).view()};
        EXPECT_EQ(process_.left, (Words{name, claim.token}));
    }

    Process process_{.is_hot = true};
    Waiter waiter_{process_, plain};
};

// ---- who claims ahead ------------------------------------------------------------------------------------

TEST(HotLineTest, is_one_whose_turn_has_come_within_50_ms_of_being_first) {
    for (const bool was_hot : {false, true}) {
        for (const Duration first_for : {50ms, 51ms}) {
            Process process{.is_hot = was_hot};
            Waiter waiter{process, plain};
            waiter.queue_up(queued(1));
            EXPECT_EQ(claim_of(waiter).has_value(), was_hot);
            process.now += 300ms;
            process.tell("first");
            process.now += first_for;
            process.tell("turn");
            waiter.poll({LeaseScript::claimed()});
            EXPECT_EQ(process.line.value().claims().is_hot(), first_for == 50ms);
        }
    }
}

// Its claim would come too late, and its turn would have to await that poll.
TEST(HotLineTest, is_none_whose_turn_has_come_within_half_a_round_trip_of_being_first) {
    for (const Duration first_for : {9ms, 10ms}) {
        Process process;
        Waiter waiter{process, plain};
        waiter.poll({LeaseScript::taken()}, 20ms);
        waiter.poll({queued(1)}, 20ms);
        process.tell("first");
        process.now += first_for;
        process.tell("turn");
        process.now += 20ms;  // the time of the message counts
        waiter.poll({LeaseScript::claimed()}, 20ms);
        EXPECT_EQ(process.line.value().claims().is_hot(), first_for == 10ms);
    }
}

TEST(HotLineTest, repeats_a_refused_poll_without_its_claim_and_sends_no_more_if_it_lacks_the_right) {
    for (const bool is_denied : {false, true}) {
        Process process{.is_hot = true};
        Waiter waiter{process, plain};
        waiter.poll({LeaseScript::taken()});
        const Outcome refusal = LeaseScript::error(is_denied ? "NOPERM no" : "TRYAGAIN rehashing");
        EXPECT_EQ(waiter.poll({refusal, queued(1)}), Words(2, "queue_up"));
        EXPECT_TRUE(claim_of(waiter));
        EXPECT_EQ(waiter.sent.at(1).command[12], "tells");
        EXPECT_EQ(process.troubles.size(), 0U);
        process.tell("first");
        waiter.poll({queued(0)});
        EXPECT_EQ(claim_of(waiter).has_value(), !is_denied);
    }
}

TEST(HotLineTest, sends_no_claim_that_a_release_cannot_execute) {
    LeaseTerms redlock = plain;
    redlock.nodes = 3;
    LeaseTerms fenced = plain;
    fenced.fencing = true;
    LeaseTerms semaphore = plain;
    semaphore.limit = 2;
    LeaseTerms reader = plain;
    reader.limit = no_limit;
    for (const LeaseTerms& terms : {redlock, fenced, semaphore, reader, Waiter::one_node}) {
        Process process{.is_hot = true};
        Waiter waiter{process, terms};
        waiter.enter(RecentQueue{});
        waiter.poll({queued(1)});
        EXPECT_FALSE(claim_of(waiter));
    }
}

TEST(HotLineTest, sends_a_claim_only_if_its_key_is_in_the_slot_of_the_lock) {
    for (const std::string_view name : {"a", "{a}b", "a}b", "a{b", "{}a"}) {
        Process process{.is_hot = true};
        Waiter waiter{process, plain};
        waiter.lease = Lease{LockKey{"lock:", name}, test::scripted::first_token(plain), plain, 1};
        waiter.queue_up(queued(0));
        EXPECT_EQ(claim_of(waiter).has_value(), name == "a" || name == "{a}b") << name;
    }
}

// A slow observer would keep the lock from the others for a whole ttl.
TEST_F(ClaimAheadTest, is_not_sent_while_its_caller_cannot_take_a_receipt) {
    process_.can_take_receipt = false;
    waiter_.poll({queued(1)});
    EXPECT_FALSE(claim_of(waiter_));
    process_.can_take_receipt = true;
    process_.tell("first");
    EXPECT_EQ(waiter_.pause(), 0s);
    EXPECT_EQ(claim_ahead().ttl, "30000");
}

TEST_F(ClaimAheadTest, is_not_sent_without_a_subscription) {
    process_.subscribe(0);
    waiter_.poll({queued(0)});
    EXPECT_FALSE(claim_of(waiter_));
}

TEST_F(ClaimAheadTest, is_not_repeated_by_later_polls) {
    claim_ahead();
    waiter_.poll({queued(0)});
    EXPECT_FALSE(claim_of(waiter_));
    waiter_.leave();
    EXPECT_EQ(process_.left.size(), 1U) << "only the name";
}

// ---- the receipt -----------------------------------------------------------------------------------------

TEST_F(ClaimAheadTest, receipt_grants_a_lease_that_counts_from_before_the_poll) {
    const TimePoint polled_at = process_.now;
    const SentClaim claim = claim_ahead(2ms);
    process_.now += 30ms;
    process_.tell(claim.receipt);
    ASSERT_TRUE(takes_receipt());
    EXPECT_EQ(waiter_.lease.token(), claim.token);
    EXPECT_EQ(waiter_.lease.valid_until(), polled_at + plain.validity());
    waiter_.leave();
    EXPECT_EQ(process_.left, Words{});
}

TEST_F(ClaimAheadTest, receipt_may_overtake_the_reply_to_its_poll) {
    const Request poll = begin_poll(waiter_);
    process_.tell(claim_of(waiter_).value().receipt);
    waiter_.caller.on_outcome(poll.node, poll.id, queued(0), process_.now);
    EXPECT_TRUE(takes_receipt());
}

TEST_F(ClaimAheadTest, wrong_receipt_only_causes_a_claim) {
    claim_ahead();
    process_.tell(std::string(token_digits, 'e'));
    EXPECT_FALSE(takes_receipt());
}

TEST_F(ClaimAheadTest, reservation_is_claimed_with_the_same_token) {
    const SentClaim claim = claim_ahead();
    process_.tell("turn");
    EXPECT_EQ(waiter_.poll({LeaseScript::claimed()}), Words{"claim"});
    EXPECT_EQ(waiter_.lease.token(), claim.token);
    waiter_.leave();
    EXPECT_EQ(process_.left, Words{}) << "that would end the tenure";
}

// In these three, the lock may have been broken since the grant, and have gone to another.
TEST(ReceiptTest, lasts_for_50_ms_and_two_round_trips) {
    for (const Duration age : {70ms, 72ms}) {
        Process process{.is_hot = true};
        Waiter waiter{process, plain};
        waiter.poll({LeaseScript::taken()}, 10ms);
        waiter.poll({queued(0)}, 10ms);
        process.tell(claim_of(waiter).value().receipt);
        process.now += age - 10ms;
        EXPECT_EQ(waiter.poll({LeaseScript::claimed()}), age == 70ms ? Words{} : Words{"claim"});
        EXPECT_TRUE(waiter.is_granted());
    }
}

TEST_F(ClaimAheadTest, receipt_does_not_overrule_a_later_poll) {
    const SentClaim claim = claim_ahead();
    process_.subscribe(2);
    const Request poll = begin_poll(waiter_);
    process_.tell(claim.receipt);
    waiter_.caller.on_outcome(poll.node, poll.id, queued(0), process_.now);
    EXPECT_FALSE(takes_receipt());
}

TEST_F(ClaimAheadTest, receipt_does_not_overrule_a_refused_claim) {
    const SentClaim claim = claim_ahead();
    process_.tell("turn");
    EXPECT_FALSE(takes_receipt());
    process_.tell(claim.receipt);
    EXPECT_FALSE(takes_receipt());
}

TEST_F(ClaimAheadTest, receipt_of_a_server_in_its_restart_grace_only_causes_a_claim) {
    Reply first = queued(0).reply();
    waiter_.poll({Outcome{std::move(first), 0, 30s}});
    EXPECT_NE(waiter_.sent.at(0).command.grant_test(), nullptr) << "or nobody asks for the server's age";
    process_.tell(claim_of(waiter_).value().receipt);
    EXPECT_FALSE(takes_receipt());
}

// ---- a waiter that leaves --------------------------------------------------------------------------------

TEST_F(ClaimAheadTest, is_released_with_the_entry) {
    const SentClaim claim = claim_ahead();
    waiter_.caller.cancel();
    waiter_.leave();
    expect_given_up(claim);
}

TEST_F(ClaimAheadTest, is_released_if_its_wait_is_cancelled_with_the_poll_in_flight) {
    static_cast<void>(begin_poll(waiter_));
    waiter_.caller.cancel();
    waiter_.leave();
    expect_given_up(claim_of(waiter_).value());
}

// That poll may still arrive, also after a tenure of its token.
TEST_F(ClaimAheadTest, gives_up_its_token_if_its_poll_has_had_no_answer) {
    waiter_.poll({LeaseScript::maybe_executed(), LeaseScript::claimed()});
    const SentClaim claim = claim_of(waiter_).value();
    expect_given_up(claim);
    EXPECT_TRUE(waiter_.is_granted());
    EXPECT_NE(waiter_.lease.token(), claim.token);
}

TEST_F(ClaimAheadTest, is_released_though_the_server_can_no_longer_run_the_queue) {
    const SentClaim claim = claim_ahead();
    waiter_.poll({LeaseScript::error("ERR kunci: no queue"), LeaseScript::taken()});
    ASSERT_EQ(process_.line.value().entry().state(), QueueEntry::State::unsupported);
    waiter_.leave();
    EXPECT_EQ(process_.left, Words{claim.token});
}

// While its slot moves, the entry outlasts the release of its name. So a grant may come later.
TEST(ReleaseAheadTest, has_follow_ups_for_as_long_as_the_server_may_have_the_claim) {
    for (const bool may_arrive_late : {false, true}) {
        test::BackgroundScript background;
        const TimePoint left_at = background.now;
        const ClaimAhead ahead{TokenBytes{"token"}, 30s, "receipt", left_at, may_arrive_late};
        background.add(ClientState{{}, {"a"}, 100h, true}.start_release_ahead("lock:k", ahead, left_at));
        const auto finds_no_key = [](const Request& release) {
            EXPECT_EQ(name_of(release.command), "hand_over");
            return LeaseScript::integer(0);
        };
        EXPECT_EQ(background.run_to_the_end(finds_no_key).back() - left_at, may_arrive_late ? 30s : 100ms);
    }
}

// ---- several callers in one line -------------------------------------------------------------------------

TEST_F(ClaimAheadTest, is_taken_over_by_the_next_caller_of_its_line) {
    const SentClaim claim = claim_ahead();
    Waiter next{process_, plain};
    next.enter();
    waiter_.caller.cancel();
    waiter_.leave();
    process_.tell(claim.receipt);
    EXPECT_EQ(next.poll({}), Words{});
    EXPECT_TRUE(next.is_granted());
    EXPECT_EQ(next.lease.token(), claim.token);
    EXPECT_EQ(process_.left, Words{});
}

/// A second caller, whose label (true) or ttl (false) is not that of the first.
class UnlikeCallerTest : public ClaimAheadTest, public ::testing::WithParamInterface<bool> {
  protected:
    UnlikeCallerTest() {
        if (GetParam()) unlike_.lease.restart_with(test::scripted::first_token(plain) + "/other");
    }

    Waiter unlike_{process_, {.ttl = GetParam() ? plain.ttl : 1min, .max_hold = 1h, .hand_off = true}};
};
INSTANTIATE_TEST_SUITE_P(In, UnlikeCallerTest, ::testing::Bool(),
                         [](const auto& run) { return run.param ? "label" : "ttl"; });

// If the first gave up, the second would have to release the grant, and the line would lose its turn.
TEST_P(UnlikeCallerTest, keeps_its_line_from_claiming_ahead) {
    unlike_.enter();
    waiter_.poll({queued(0)});
    EXPECT_FALSE(claim_of(waiter_));
}

TEST_P(UnlikeCallerTest, ends_a_claim_ahead_at_once) {
    claim_ahead();
    unlike_.enter();
    EXPECT_EQ(waiter_.pause(), 0s);
    waiter_.poll({queued(0)});
    EXPECT_FALSE(claim_of(waiter_));
}

TEST_P(UnlikeCallerTest, releases_a_grant_that_has_come_nonetheless) {
    const SentClaim claim = claim_ahead();
    unlike_.enter();
    waiter_.caller.cancel();
    waiter_.leave();
    process_.tell(claim.receipt);
    EXPECT_EQ(unlike_.poll({LeaseScript::taken()}), Words{"SET"});
    EXPECT_FALSE(unlike_.is_granted());
    expect_given_up(claim);
}

}  // namespace kunci::detail::protocol::claim_ahead_test
