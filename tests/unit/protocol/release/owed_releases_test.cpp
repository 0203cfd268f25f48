#include <kunci/engine/protocol/release/owed_releases.hpp>

#include "support/background_script.hpp"
#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::owed_releases_test {

using namespace std::chrono_literals;
using test::BackgroundScript;
using test::LeaseScript;

constexpr TimePoint origin{1h};

/// One outcome for each node. Empty: the request stays in flight.
using Replies = std::vector<std::optional<Outcome>>;

Lease answered(Lease lease, const Replies& replies) {
    std::vector<Request> sent;
    while (auto next = lease.next_request(origin)) sent.push_back(*std::move(next));
    for (const Request& request : sent) {
        const auto& reply = replies.at(request.node);
        if (reply) lease.on_outcome(request.node, request.id, *reply, origin);
    }
    lease.on_time(origin + 500ms);  // the wait for stragglers is over
    return lease;
}

Lease tried(const Replies& replies, std::string_view key = "k", std::string_view token = "token") {
    Lease lease{LockKey{"lock:", key}, token, {.nodes = replies.size()}, 1};
    lease.begin({.deadline = origin});  // at its deadline, a request is not repeated
    return answered(std::move(lease), replies);
}

Lease held(std::size_t nodes = 1) {
    return tried(Replies(nodes, LeaseScript::ok()));
}

Lease released(const Replies& replies) {
    Lease lease = held(replies.size());
    lease.release(origin, origin);
    return answered(std::move(lease), replies);
}

Lease refreshing() {
    Lease lease = held();
    (void)lease.next_request(lease.wake_at()).value();
    return lease;
}

/// The holders for which `lease` owes a release.
std::string owed_if(const Lease& lease) {
    return std::string{lease.owes_a_release(HolderIs::there) ? "there " : ""} +
           (lease.owes_a_release(HolderIs::gone) ? "gone " : "") +
           (lease.owes_a_release(HolderIs::unaware) ? "unaware" : "");
}

TEST(OwedReleasesTest, nothing_is_owed_if_no_key_can_be_left) {
    EXPECT_EQ(owed_if(LeaseScript{}.lease), "");
    EXPECT_EQ(owed_if(tried({LeaseScript::taken()})), "");
    EXPECT_EQ(owed_if(tried({LeaseScript::unreachable()})), "");
    EXPECT_EQ(owed_if(released({LeaseScript::integer(1)})), "");
    EXPECT_EQ(owed_if(released({LeaseScript::integer(0)})), "");
}

TEST(OwedReleasesTest, a_key_that_its_holder_can_release_is_owed_only_without_that_holder) {
    const Outcome down = LeaseScript::unreachable();
    EXPECT_EQ(owed_if(held()), "gone unaware");
    EXPECT_EQ(owed_if(released({down})), "gone unaware");
    EXPECT_EQ(owed_if(released({LeaseScript::maybe_executed()})), "gone unaware");
    EXPECT_EQ(owed_if(released({LeaseScript::integer(1), down, down})), "gone unaware");
}

TEST(OwedReleasesTest, an_unanswered_command_and_a_key_on_a_minority_are_always_owed) {
    const Outcome done = LeaseScript::integer(1);
    EXPECT_EQ(owed_if(tried({std::nullopt})), "there gone unaware");
    EXPECT_EQ(owed_if(tried({LeaseScript::maybe_executed()})), "there gone unaware");
    EXPECT_EQ(owed_if(refreshing()), "there gone unaware");
    EXPECT_EQ(owed_if(released({done, done, LeaseScript::unreachable()})), "there gone unaware");
}

TEST(OwedReleasesTest,
     a_holder_that_may_repeat_its_release_keeps_the_nodes_that_can_still_tell_it_of_a_loss) {
    const auto released_in_background = [](const Outcome& on_second_node, HolderIs holder) {
        Lease lease = tried({LeaseScript::ok(), LeaseScript::ok(), std::nullopt});
        lease.forget_requests();
        lease.release(origin, origin);
        BackgroundScript background{3};
        background.add(
            answered(lease, {LeaseScript::unreachable(), on_second_node, LeaseScript::unreachable()}),
            holder);
        return background.asked_nodes();
    };
    using Nodes = std::vector<NodeIndex>;
    EXPECT_EQ(released_in_background(LeaseScript::unreachable(), HolderIs::there), Nodes{2});
    EXPECT_EQ(released_in_background(LeaseScript::maybe_executed(), HolderIs::there), (Nodes{1, 2}));
    EXPECT_EQ(released_in_background(LeaseScript::unreachable(), HolderIs::gone), (Nodes{0, 1, 2}));
}

TEST(OwedReleasesTest, a_lease_that_comes_again_is_ignored_for_one_timeout) {
    OwedReleases owed{1, 1s};
    const auto size_after = [&](Duration time) {
        owed.add(held(), HolderIs::gone, origin + time);
        return owed.size();
    };
    EXPECT_EQ(size_after(0ms), 1U);
    EXPECT_EQ(size_after(999ms), 1U);
    EXPECT_EQ(size_after(1s), 2U);
    EXPECT_EQ(size_after(1001ms), 2U);
    owed.clear();
    EXPECT_EQ(size_after(1001ms), 1U);
}

TEST(OwedReleasesTest, a_lease_that_knows_something_new_is_no_duplicate) {
    const Outcome ok = LeaseScript::ok();
    OwedReleases owed{3, 1s};
    owed.add(held(3), HolderIs::gone, origin);
    owed.add(tried({ok, ok, LeaseScript::taken()}), HolderIs::gone, origin);
    owed.add(tried({ok, ok, std::nullopt}), HolderIs::gone, origin);
    EXPECT_EQ(owed.additions(), 3U);
}

TEST(OwedReleasesTest, names_the_nodes_that_may_have_this_key_from_an_earlier_lease) {
    const Outcome ok = LeaseScript::ok();
    const Outcome taken = LeaseScript::taken();
    OwedReleases owed{3, 1s};
    for (const char* key : {"j", "kk"}) owed.add(tried({ok, ok, ok}, key), HolderIs::gone, origin);
    owed.add(tried({ok, taken, taken}, "k", "earlier"), HolderIs::unaware, origin);
    const auto until_then = owed.additions();
    owed.add(tried({taken, ok, taken}, "k", "later"), HolderIs::unaware, origin);
    EXPECT_EQ(owed.owed_on("lock:k"), NodeSet::of(0) | NodeSet::of(1));
    EXPECT_EQ(owed.owed_on("lock:k", until_then), NodeSet::of(0));
}

TEST(OwedReleasesTest, a_lease_with_only_follow_ups_is_in_the_way_of_nobody) {
    BackgroundScript background;
    background.add(tried({LeaseScript::maybe_executed()}), HolderIs::unaware);
    background.run(BackgroundScript::always(LeaseScript::unreachable()));
    EXPECT_FALSE(background.owed.owed_on("lock:k").empty());
    background.now = background.owed.wake_at();
    background.run(BackgroundScript::always(LeaseScript::integer(0)));
    EXPECT_TRUE(background.owed.owed_on("lock:k").empty());
    EXPECT_EQ(background.owed.size(), 1U);
}

TEST(OwedReleasesTest, names_the_writers_that_one_node_may_still_have) {
    const Outcome taken = LeaseScript::taken();
    OwedReleases owed{3, 1s};
    owed.add(tried({LeaseScript::ok(), taken, taken}, "k", "minority"), HolderIs::unaware, origin);
    EXPECT_EQ(owed.writers_on(0, "lock:k"), std::vector{scripts::holder_digest("minority")});
    EXPECT_TRUE(owed.writers_on(1, "lock:k").empty());
    EXPECT_TRUE(owed.writers_on(0, "lock:j").empty());
}

TEST(OwedReleasesTest, hold_at_least_applies_unless_the_caller_never_got_the_lock) {
    for (const HolderIs holder : {HolderIs::gone, HolderIs::unaware}) {
        LeaseScript script{{.hold_at_least = 5s}};
        script.acquire();
        BackgroundScript background{script, holder};
        background.now += 1s;
        const auto line = test::line_of(background.requests().at(0).command);
        EXPECT_TRUE(line.ends_with(holder == HolderIs::gone ? " token 4000" : " token")) << line;
    }
}

}  // namespace kunci::detail::protocol::owed_releases_test
