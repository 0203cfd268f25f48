// What differs for a lease with several holders: its commands, their fall-backs, and the veto in a Redlock.
#include <kunci/engine/protocol/client/client_state.hpp>

#include "support/scripted_waiter.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::shared_lease_test {

using namespace std::chrono_literals;
using kunci::detail::no_limit;
using test::LeaseScript;

constexpr std::string_view token = "0123456789abcdef0123456789abcdef*";
constexpr LeaseTerms reader{.ttl = 10s, .hand_off = true, .limit = no_limit};
constexpr LeaseTerms reader_of_three{
    .nodes = 3, .ttl = 10s, .hand_off = true, .queue_node = 2, .limit = no_limit};

Outcome others_wait() {
    return Reply::array({Reply::integer(0), Reply::integer(500), Reply::integer(1), Reply::integer(1)});
}

/// The command without its name and digest.
std::string arguments_of(const Request& request) {
    return test::line_of(request.command).substr(std::string_view{"EVALSHA "}.size() + 41);
}

const std::string queue = "waiters:{lock:k} waiters-order:{lock:k} waiters-alive:{lock:k} ";

TEST(SharedLease, is_claimed_refreshed_and_released_by_its_own_scripts) {
    LeaseScript s{reader, token};
    s.lease.begin({.deadline = s.now + 1s});
    const Request claim = s.request();
    EXPECT_EQ(claim.command[1], scripts::shared_claim.sha1);
    EXPECT_EQ(arguments_of(claim), "4 lock:k " + queue + std::string{token} + " 10000 tries 0 1");
    s.answer(claim, LeaseScript::claimed());
    s.now = s.lease.wake_at();
    const Request refresh = s.request();
    EXPECT_EQ(refresh.command[1], scripts::shared_refresh.sha1);
    s.answer(refresh, LeaseScript::integer(6000));
    s.lease.release(s.now, s.now + 1s);
    const Request release = s.request();
    EXPECT_EQ(release.command[1], scripts::shared_release.sha1);
    EXPECT_EQ(arguments_of(release), "4 lock:k " + queue + std::string{token});
    EXPECT_EQ(s.lease.recall_command()[1], scripts::shared_release.text);
}

TEST(SharedLease, is_claimed_without_the_queue_if_its_keys_are_refused) {
    for (const char* error :
         {"NOPERM this user has no permissions to access one of the keys", "TRYAGAIN later"}) {
        LeaseScript s{reader, token};
        s.lease.begin({.deadline = s.now + 1s});
        s.answer(s.request(), LeaseScript::error(error));
        const Request plain = s.request();
        EXPECT_EQ(arguments_of(plain), "1 lock:k " + std::string{token} + " 10000 tries 0 1");
        s.answer(plain, LeaseScript::claimed());
        EXPECT_EQ(s.lease.try_state(), LeaseTry::granted);
    }
}

TEST(SharedLease, with_fencing_fails_in_a_half_moved_slot) {
    LeaseTerms terms = reader;
    terms.fencing = true;
    LeaseScript s{terms, token};
    s.lease.begin({.deadline = s.now + 1s});
    s.answer(s.request(), LeaseScript::error("TRYAGAIN later"));
    const Request plain = s.request();
    EXPECT_EQ(arguments_of(plain), "2 lock:k fence:{lock:k} " + std::string{token} + " 10000 tries 0 1");
    s.answer(plain, LeaseScript::error("TRYAGAIN later"));
    EXPECT_EQ(s.lease.try_state(), LeaseTry::failed);
    EXPECT_EQ(s.lease.verdict().code, Errc::cluster_down);
}

TEST(SharedLease, waits_for_a_gap_only_if_that_cannot_end_its_wait) {
    const auto wait_mode = [](Duration wait, const LeaseTerms& terms = reader) {
        test::LineScript client;
        test::scripted::Waiter waiter{client, terms, wait};
        const Command claim = waiter.caller.next_request(client.now).value().command;
        EXPECT_EQ(!wait::tries_first({client.now, wait}, terms.limit), claim[claim.size() - 3] == "waits");
        return std::string{claim[claim.size() - 3]};
    };
    EXPECT_EQ(wait_mode(0s), "tries");
    EXPECT_EQ(wait_mode(1s), "hurries");
    EXPECT_EQ(wait_mode(2s), "waits");
    constexpr LeaseTerms semaphore{.hand_off = true, .limit = 10};
    EXPECT_EQ(wait_mode(470ms, semaphore), "hurries");
    EXPECT_EQ(wait_mode(480ms, semaphore), "waits");
}

TEST(SharedLease, with_a_short_wait_tries_first_though_its_client_has_just_left_the_queue) {
    const auto first_script = [](Duration wait) {
        test::LineScript client;
        test::scripted::Waiter waiter{client, reader, wait};
        waiter.enter(RecentQueue{});
        waiter.advance();
        return std::string{waiter.caller.next_request(client.now).value().command[1]};
    };
    EXPECT_EQ(first_script(300ms), scripts::shared_claim.sha1);
    EXPECT_EQ(first_script(2s), scripts::shared_queue_up.sha1);
}

/// A reader's try that the two nodes without the queue have granted.
class Veto : public ::testing::Test {
  protected:
    void grant_elsewhere(TryTerms terms = {}) {
        terms.deadline = s_.now + 1s;
        s_.lease.begin(std::move(terms));
        requests_ = s_.requests();
        s_.answer(requests_[0], LeaseScript::claimed());
        s_.answer(requests_[1], LeaseScript::claimed());
    }

    LeaseScript s_{reader_of_three, token};
    std::vector<Request> requests_;
};

TEST_F(Veto, of_the_queues_node_is_awaited_and_refuses_a_quorum) {
    grant_elsewhere();
    ASSERT_EQ(s_.lease.try_state(), LeaseTry::pending);
    s_.answer(requests_[2], others_wait());
    EXPECT_EQ(s_.lease.try_state(), LeaseTry::refused);
    EXPECT_FALSE(s_.lease.vote_was_split()) << "a retry at once would pass the writer";
}

TEST_F(Veto, also_comes_from_a_writer_that_has_only_that_node_so_far) {
    grant_elsewhere();
    s_.answer(requests_[2], LeaseScript::claim_refused(1000));
    EXPECT_EQ(s_.lease.try_state(), LeaseTry::refused);
}

TEST_F(Veto, does_not_stop_the_first_waiter_that_looks_past_a_leftover) {
    grant_elsewhere({.looks_past_queue = true});
    s_.answer(requests_[2], LeaseScript::claim_refused(1000));
    EXPECT_EQ(s_.lease.try_state(), LeaseTry::granted);
}

TEST_F(Veto, does_not_come_from_a_lock_that_the_client_has_released) {
    grant_elsewhere({.own_orphans = {7, 8}});
    s_.answer(requests_[2], LeaseScript::claim_refused(1000, 8));
    EXPECT_EQ(s_.lease.try_state(), LeaseTry::granted);
}

TEST_F(Veto, comes_from_the_next_writer_after_such_a_lock) {
    grant_elsewhere({.own_orphans = {7, 8}});
    s_.answer(requests_[2], LeaseScript::claim_refused(1000, 9));
    EXPECT_EQ(s_.lease.try_state(), LeaseTry::refused);
}

TEST_F(Veto, is_not_awaited_for_long_and_then_expected_from_the_next_node) {
    const TimePoint began = s_.now;
    grant_elsewhere();
    s_.wait_for_stragglers();
    EXPECT_EQ(s_.lease.try_state(), LeaseTry::granted);
    EXPECT_LT(s_.now - began, 260ms);

    ClientState client{{}, {"c", "b", "a"}, 0s, true};
    const auto queue_node = [&](TimePoint now) {
        LeaseTerms terms = client.terms_of({.shared = true});
        client.begin_acquire(terms, false, now);
        return terms.queue_node;
    };
    EXPECT_EQ(queue_node(s_.now), 2);
    client.learn_from(s_.lease);
    EXPECT_EQ(queue_node(s_.now), 1);
    EXPECT_EQ(queue_node(s_.now + 10s), 2);
}

TEST(SharedTerms, have_the_limit_of_the_options) {
    const ClientState client{{}, {"a"}, 0s, true};
    EXPECT_EQ(client.terms_of({.shared = true}).limit, no_limit);
    EXPECT_EQ(client.terms_of({.limit = 3}).limit, 3);
    EXPECT_EQ(client.terms_of({.shared = true, .limit = 1}).limit, 1);
    EXPECT_TRUE(PlainAcquire::fits({.limit = 1}));
    EXPECT_FALSE(PlainAcquire::fits({.limit = 2}));
    for (const std::int64_t limit : {0, -1, 1'000'000'001})
        EXPECT_THROW(static_cast<void>(client.terms_of({.limit = limit})), std::invalid_argument) << limit;
}

TEST(SharedTerms, refuse_what_a_redlock_cannot_keep) {
    const ClientState client{{}, {"a", "b", "c"}, 0s, true};
    EXPECT_THROW(static_cast<void>(client.terms_of({.limit = 2})), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(client.terms_of({.fencing = true, .shared = true})),
                 std::invalid_argument);
    EXPECT_EQ(client.terms_of({.fencing = true, .shared = true, .limit = 1}).limit, 1);
}

TEST(SharedTerms, use_the_queue_without_messages_if_the_client_does_not_hand_off) {
    const ClientState client{{.hand_off = false}, {"a"}, 0s, true};
    const LeaseTerms terms = client.terms_of({.shared = true});
    EXPECT_TRUE(terms.heeds_queue());
    EXPECT_TRUE(terms.lacks_messages);
    EXPECT_TRUE(client.hand_off(token));
    EXPECT_FALSE(client.hand_off("token"));
}

}  // namespace kunci::detail::protocol::shared_lease_test
