#include <kunci/engine/interface/connections.hpp>
#include <kunci/engine/tasks/background_releaser.hpp>
#include <kunci/engine/threads/task_thread.hpp>
#include <kunci/testing.hpp>

#include "support/process_facts.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::TimePoint;
using kunci::detail::SingleNode;
using kunci::detail::protocol::HolderIs;
using kunci::detail::protocol::Lease;
using kunci::test::sleeps;
using BackgroundReleaser = kunci::detail::threads::TaskThread<kunci::detail::tasks::BackgroundReleaser>;

class BackgroundReleaserTest : public testing::Test {
  protected:
    /// A lease that was acquired, as far as it knows.
    Lease acquired(const std::string& key) {
        Lease lease{kunci::LockKey{"", key}, "token", {.ttl = 30s, .auto_refresh = false}, 1};
        lease.begin({});
        const auto request = lease.next_request(clock_.now());
        server_.command({"SET", key, "token", "PX", "30000"});
        lease.on_outcome(0, request->id, kunci::Reply::status("OK"), clock_.now());
        return lease;
    }

    /// A lease whose acquire had no answer, and may yet be executed.
    Lease in_doubt(const std::string& key) {
        Lease lease{kunci::LockKey{"", key}, "token", {.ttl = 30s, .auto_refresh = false}, 1};
        lease.begin({});
        static_cast<void>(lease.next_request(clock_.now()));
        lease.forget_requests();
        return lease;
    }

    [[nodiscard]] bool exists(const std::string& key) const {
        return server_.command({"EXISTS", key}).integer() == 1;
    }

    kunci::testing::ManualClock clock_;
    kunci::testing::InMemoryServer server_{clock_};
    kunci::testing::FaultPlan faults_;
    kunci::detail::tasks::Lines lines_{clock_};
    using Faulty = kunci::testing::FaultyConnection<kunci::testing::InMemoryConnection>;
    std::shared_ptr<kunci::detail::Transport> transport_ =
        std::make_shared<SingleNode<Faulty>>(Faulty{server_.connect(), faults_});
};

TEST_F(BackgroundReleaserTest, releases_what_it_is_given) {
    BackgroundReleaser releaser{transport_, clock_, lines_, 1U, 1s};
    releaser->take(acquired("one"), HolderIs::gone);
    releaser->take(acquired("two"), HolderIs::gone);
    while (exists("one") || exists("two")) std::this_thread::yield();
}

TEST_F(BackgroundReleaserTest, starts_again_after_it_had_nothing_to_do) {
    BackgroundReleaser releaser{transport_, clock_, lines_, 1U, 1s};
    for (int i = 0; i < 20; ++i) {
        const std::string key = std::to_string(i);
        releaser->take(acquired(key), HolderIs::gone);
        while (exists(key)) std::this_thread::yield();
    }
}

TEST_F(BackgroundReleaserTest, keeps_trying_and_then_leaves_it_to_the_ttl) {
    BackgroundReleaser releaser{transport_, clock_, lines_, 1U, 1s};
    faults_.cut_link();
    const TimePoint start = clock_.now();
    releaser->take(acquired("k"), HolderIs::gone);
    for (; clock_.now() < start + 10s; clock_.advance(1s)) ASSERT_TRUE(clock_.await_sleepers(1));
    ASSERT_TRUE(exists("k"));
    faults_.mend_link();
    while (exists("k")) {
        // Only when it sleeps, so that time does not run away from a slow thread.
        if (clock_.sleepers() >= 1) clock_.advance(10ms);
        std::this_thread::yield();
    }
    EXPECT_LT(clock_.now(), start + 25s) << "it must be the release that ended it, not the TTL";

    faults_.cut_link();
    releaser->take(acquired("other"), HolderIs::gone);
    while (clock_.await_sleepers(1, 50ms)) clock_.advance(1s);
    EXPECT_LE(clock_.now(), start + 45s) << "it must not go on for ever";
}

TEST_F(BackgroundReleaserTest, gives_everything_one_try_when_it_is_destroyed) {
    {
        BackgroundReleaser releaser{transport_, clock_, lines_, 1U, 1s};
        releaser->take(acquired("one"), HolderIs::gone);
        releaser->take(acquired("two"), HolderIs::gone);
    }
    EXPECT_FALSE(exists("one"));
    EXPECT_FALSE(exists("two"));
}

TEST_F(BackgroundReleaserTest, is_destroyed_at_once_though_the_server_is_away) {
    faults_.cut_link();
    BackgroundReleaser releaser{transport_, clock_, lines_, 1U, 1s};
    releaser->take(acquired("k"), HolderIs::gone);
}

TEST_F(BackgroundReleaserTest, gives_what_it_looks_after_one_more_try_when_it_is_destroyed) {
    std::optional<BackgroundReleaser> releaser{std::in_place, transport_, clock_, lines_, 1U, 1s};
    (*releaser)->take(in_doubt("k"), HolderIs::gone);
    ASSERT_TRUE(clock_.await_sleepers(1));
    server_.command({"SET", "k", "token", "PX", "30000"});  // the attempt that was in doubt
    releaser.reset();
    EXPECT_FALSE(exists("k"));
}

TEST_F(BackgroundReleaserTest, tries_the_others_though_one_has_failed_when_it_is_destroyed) {
    std::optional<BackgroundReleaser> releaser{std::in_place, transport_, clock_, lines_, 1U, 1s};
    faults_.cut_link();
    (*releaser)->take(acquired("one"), HolderIs::gone);
    (*releaser)->take(acquired("two"), HolderIs::gone);
    ASSERT_TRUE(clock_.await_sleepers(1));
    faults_.mend_link();
    faults_.disconnect({.times = 1});
    releaser.reset();
    EXPECT_NE(exists("one"), exists("two"));
}

TEST_F(BackgroundReleaserTest, names_a_key_until_its_release_is_answered_and_then_has_only_follow_ups) {
    BackgroundReleaser releaser{transport_, clock_, lines_, 1U, 1s};
    faults_.cut_link();
    releaser->take(in_doubt("k"), HolderIs::gone);
    releaser->take(in_doubt("other"), HolderIs::gone);
    ASSERT_TRUE(clock_.await_idle());
    EXPECT_TRUE(releaser->owed_on("j").empty());
    EXPECT_FALSE(releaser->owed_on("k").empty());
    faults_.mend_link();
    releaser->put_first("k", releaser->owed_on("k"));
    ASSERT_TRUE(clock_.await_idle());
    EXPECT_TRUE(releaser->owed_on("k").empty());
    EXPECT_FALSE(releaser->owed_on("other").empty()) << "it keeps its pause";
    server_.command({"SET", "k", "token", "PX", "60000"});
    while (releaser->has_unfinished()) {
        if (clock_.sleepers() >= 1) clock_.advance(10ms);
        std::this_thread::yield();
    }
    EXPECT_FALSE(exists("k"));
}

TEST_F(BackgroundReleaserTest, looks_after_a_tenure_once_however_often_it_is_handed_in) {
    server_.command({"SCRIPT", "LOAD", kunci::detail::scripts::release.text});
    const auto before = server_.command_count();
    {
        BackgroundReleaser releaser{transport_, clock_, lines_, 1U, 1s};
        for (int i = 0; i < 100; ++i) releaser->take(in_doubt("k"), HolderIs::gone);
    }
    EXPECT_LE(server_.command_count() - before, 2U) << "its first try, and its last";
}

// Hundreds of acquires in doubt, as after an outage, and a connection that others want to use, too.
TEST_F(BackgroundReleaserTest, leaves_most_of_the_time_of_the_connection_to_others) {
    kunci::testing::FaultPlan slow{clock_};
    BackgroundReleaser releaser{std::make_shared<SingleNode<Faulty>>(Faulty{server_.connect(), slow}), clock_,
                                lines_, 1U, 1s};
    constexpr int tenures = 200;
    for (int i = 0; i < tenures; ++i) releaser->take(in_doubt(std::to_string(i)), HolderIs::gone);
    while (server_.command_count() < tenures) std::this_thread::yield();  // each has had its first try
    slow.delay(10ms, {.times = 1'000'000});
    ASSERT_TRUE(clock_.await_sleepers(1));
    const auto sent = server_.command_count();
    const TimePoint start = clock_.now();
    while (clock_.now() < start + 20s) {
        if (clock_.sleepers() >= 1) clock_.advance(10ms);
        std::this_thread::yield();
    }
    const auto busy = (server_.command_count() - sent) * 10ms;
    EXPECT_GT(busy, 2s) << "they are looked after";
    EXPECT_LT(busy, 7s);
}

/// A server that hangs, but not before the test's own thread waits in the destructor.
class HangsDuringDestruction {
  public:
    HangsDuringDestruction(kunci::testing::ManualClock& clock, const std::atomic<bool>& destroying)
        : clock_{&clock}, destroying_{&destroying} {}

    kunci::Outcome execute(const kunci::Command&, kunci::Deadline deadline) {
        while (!*destroying_ || !sleeps(::getpid())) std::this_thread::yield();
        clock_->advance_to(deadline);
        return kunci::Fault::maybe_executed("no answer before the deadline");
    }

  private:
    kunci::testing::ManualClock* clock_;
    const std::atomic<bool>* destroying_;
};

TEST_F(BackgroundReleaserTest, takes_one_timeout_for_all_of_them_when_it_is_destroyed_and_the_server_hangs) {
    std::atomic<bool> destroying = false;
    auto transport =
        std::make_shared<SingleNode<HangsDuringDestruction>>(HangsDuringDestruction{clock_, destroying});
    std::vector<Lease> leases;
    for (int i = 0; i < 20; ++i) leases.push_back(acquired(std::to_string(i)));
    const TimePoint start = clock_.now();
    {
        BackgroundReleaser releaser{transport, clock_, lines_, transport->nodes(), 1s};
        for (auto& lease : leases) releaser->take(std::move(lease), HolderIs::gone);
        destroying = true;
    }
    EXPECT_LE(clock_.now(), start + 2s);  // what was under way, and one second at the most for all the others
}

TEST_F(BackgroundReleaserTest, leaves_the_next_owner_alone) {
    BackgroundReleaser releaser{transport_, clock_, lines_, 1U, 1s};
    Lease lease = acquired("k");
    server_.command({"SET", "k", "next owner"});
    releaser->take(std::move(lease), HolderIs::gone);
    while (server_.command_count() < 2) std::this_thread::yield();  // EVALSHA, then EVAL
    EXPECT_EQ(server_.command({"GET", "k"}).text(), "next owner");
}

}  // namespace
