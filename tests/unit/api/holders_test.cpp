// `holders()`: the decisions of its state machine, and its answers on the server in memory.
#include <kunci/engine/protocol/queries/holders_query.hpp>
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test::holders_query {

namespace protocol = kunci::detail::protocol;
using namespace std::chrono_literals;
using List = std::vector<LockHolder>;

/// The reply of a node with readers. The label of each is also its digest.
Reply readers(const List& list, std::int64_t waiters = 0, std::int64_t unseen = 0) {
    std::vector<Reply> entries;
    for (const LockHolder& each : list) {
        entries.push_back(Reply::array(
            {Reply::string(each.label), Reply::string(each.label), Reply::integer(each.time_left.count())}));
    }
    return Reply::array({Reply::integer(list.empty() ? 0 : -1), Reply::integer(waiters),
                         Reply::integer(std::ssize(list) + unseen), Reply::integer(0), Reply::integer(0),
                         Reply::array(entries)});
}

const Fault refused = Fault::not_sent(Errc::connection_refused, "refused");

/// A query whose first requests are in flight.
struct Asked {
    explicit Asked(std::size_t nodes) : query{"lock:k", nodes, TimePoint{1s}} {
        while (query.next_request(now)) {
        }
    }

    /// Returns the name and the number of keys of the command that follows, or "".
    std::string after(std::size_t node, const Outcome& outcome) {
        query.on_outcome(node, 0, outcome, now);
        const std::optional<protocol::Request> next = query.next_request(now);
        return next ? std::string{next->command.name()} + ' ' + std::string{next->command[2]} : "";
    }
    [[nodiscard]] protocol::Failure failure() const {
        EXPECT_FALSE(query.awaits_outcomes());
        EXPECT_FALSE(query.answer());
        return query.failure([](std::size_t node) { return "node" + std::to_string(node); });
    }

    protocol::HoldersQuery query;
    TimePoint now{};
};

TEST(HoldersQuery, repeats_a_request_once_for_each_reason) {
    Asked asked{1};
    EXPECT_EQ(asked.after(0, Fault::maybe_executed("closed", Errc::connection_lost)), "EVALSHA 3");
    EXPECT_EQ(asked.after(0, Reply::error("TRYAGAIN Multiple keys request during rehashing")), "EVALSHA 1");
    EXPECT_EQ(asked.after(0, Reply::error("NOSCRIPT No matching script.")), "EVAL 1");
    EXPECT_EQ(asked.after(0, Reply::error("NOPERM no permissions to access one of the keys")), "");
    EXPECT_EQ(asked.failure().code, Errc::acl_denied);
    EXPECT_TRUE(asked.failure().what.starts_with("kunci: cannot read the holders of "))
        << asked.failure().what;
}

TEST(HoldersQuery, repeats_nothing_after_its_deadline) {
    Asked asked{1};
    asked.now += 1s;
    EXPECT_EQ(asked.after(0, Fault::maybe_executed("late", Errc::no_answer)), "");
    EXPECT_EQ(asked.failure().code, Errc::no_answer);
}

TEST(HoldersQuery, refuses_a_reply_that_the_script_does_not_give) {
    const auto with = [](std::size_t index, Reply part) {
        std::vector<Reply> parts = readers({{"a", 1ms}}).elements();
        parts.at(index) = std::move(part);
        return Reply::array(parts);
    };
    for (const Reply& reply :
         {Reply::nil(), Reply::array({}), with(0, Reply::nil()), with(2, Reply::integer(-1)),
          with(5, Reply::integer(1)), with(5, Reply::array({Reply::string("a")}))}) {
        Asked asked{1};
        asked.after(0, reply);
        EXPECT_EQ(asked.failure().code, Errc::misconfigured);
    }
}

TEST(HoldersQuery, counts_a_holder_for_as_long_as_a_quorum_has_it) {
    Asked asked{3};
    asked.after(0, readers({{"a", 10ms}, {"b", 90ms}, {"alone", 5ms}}));
    asked.after(1, readers({{"a", 30ms}}, 4));
    EXPECT_EQ(asked.query.wake_at(), TimePoint::max()) << "the third node decides on two holders";
    asked.after(2, readers({{"a", 20ms}, {"b", 7ms}}));
    EXPECT_FALSE(asked.query.awaits_outcomes());
    const LockHolders expected{
        .locked = true, .shared = true, .count = 2, .list = {{"b", 7ms}, {"a", 20ms}}, .waiters = 4};
    EXPECT_EQ(asked.query.answer(), expected);
}

TEST(HoldersQuery, gives_a_node_that_cannot_change_the_holders_only_a_moment) {
    Asked asked{3};
    asked.after(0, readers({{"a", 10ms}}));
    asked.after(1, readers({{"a", 10ms}}));
    EXPECT_TRUE(asked.query.awaits_outcomes());
    ASSERT_LT(asked.query.wake_at(), TimePoint{1s});
    EXPECT_FALSE(asked.query.next_request(asked.query.wake_at()));
    EXPECT_FALSE(asked.query.awaits_outcomes());
    EXPECT_EQ(asked.query.answer().value().count, 1U);
}

TEST(HoldersQuery, calls_a_lock_free_only_if_a_quorum_does) {
    for (const bool third_answers : {false, true}) {
        Asked asked{3};
        asked.after(0, readers({{"a", 10ms}}));
        asked.after(1, readers({}));
        asked.after(2, third_answers ? Outcome{readers({})} : Outcome{refused});
        EXPECT_EQ(asked.query.answer().value().locked, !third_answers);
        EXPECT_EQ(asked.query.answer().value().count, 0U);
    }
}

TEST(HoldersQuery, goes_by_the_counts_if_the_lists_are_cut_off) {
    Asked asked{3};
    asked.after(0, readers({{"a", 1ms}}, 0, 500));
    asked.after(1, readers({{"b", 1ms}}, 0, 700));
    asked.after(2, readers({{"a", 1ms}}, 0, 600));
    EXPECT_EQ(asked.query.answer().value().count, 601U);
    EXPECT_EQ(asked.query.answer().value().list, (List{{"a", 1ms}}));
}

TEST(HoldersQuery, fails_as_soon_as_no_quorum_can_answer) {
    Asked asked{3};
    asked.after(1, refused);
    asked.after(2, refused);
    EXPECT_EQ(asked.failure().code, Errc::connection_refused);
    EXPECT_EQ(asked.failure().nodes.size(), 3U);
}

TEST(HoldersQuery, counts_a_server_with_two_addresses_once) {
    Asked asked{3};
    asked.after(0, Outcome{readers({{"a", 10ms}}), 7});
    asked.after(1, Outcome{readers({{"a", 10ms}}), 7});
    asked.after(2, refused);
    EXPECT_EQ(asked.failure().code, Errc::misconfigured);
}

TEST(HoldersInMemory, come_and_go_with_the_clock) {
    testing::ManualClock clock;
    const testing::InMemoryServer server{clock};
    DistributedLock first{server.connect(), clock, {.label = "first"}};
    DistributedLock second{server.connect(), clock, {.label = "second"}};
    EXPECT_EQ(first.holders("k"), LockHolders{.waiters = 0});

    const LockToken writer = first.acquire("k", {.ttl = 10s});
    EXPECT_EQ(second.holders("k"),
              (LockHolders{.locked = true, .limit = 1, .count = 1, .list = {{"first", 10s}}, .waiters = 0}));
    ASSERT_TRUE(first.release(writer));

    const LockToken strict = first.acquire("k", {.ttl = 10s, .limit = 2});
    const LockToken reader = second.acquire("k", {.ttl = 30s, .hold_at_least = 1min, .shared = true});
    LockHolders expected{.locked = true,
                         .shared = true,
                         .limit = 2,
                         .count = 2,
                         .list = {{"first", 10s}, {"second", 30s}},
                         .waiters = 0};
    EXPECT_EQ(first.holders("k"), expected);

    clock.advance(10s);
    expected = {.locked = true, .shared = true, .count = 1, .list = {{"second", 20s}}, .waiters = 0};
    EXPECT_EQ(first.holders("k"), expected);
    ASSERT_TRUE(second.release(reader));
    EXPECT_EQ(first.holders("k"), (LockHolders{.locked = true, .shared = true, .kept = 1, .waiters = 0}));
    clock.advance(1min);
    EXPECT_FALSE(first.holders("k").locked);
}

}  // namespace kunci::test::holders_query
