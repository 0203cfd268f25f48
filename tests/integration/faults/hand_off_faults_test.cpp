// The queue of waiters while holders, waiters, links and servers fail.
#include <kunci/engine/scripts/lock_scripts.hpp>

#include "hand_off_bench.hpp"
#include "support/actor.hpp"
#include "support/monitor.hpp"
#include "support/process_facts.hpp"
#include "support/recording_observer.hpp"
#include "support/server_faults.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <ostream>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace kunci::test::hand_off::in_trouble {

using Way = Relay::Way;

/// A server, and a client that holds the lock "k".
class HandOffFaults : public ::testing::Test {
  protected:
    /// A client whose subscription passes `second_link_`, while its commands do not.
    [[nodiscard]] Locks client_with_two_links() {
        auto locks = client(first_link_);
        warm_up(locks);
        first_link_.lead_to(second_link_.port());
        return locks;
    }

    [[nodiscard]] bool is_taken_by_a_holder() const {
        const std::string owner = owner_on(server_);
        return owner != "(nil)" && !owner.ends_with("/next waiter");
    }

    /// Lets `frozen` wait with this `ttl`, and one of `behind` after it. Then freezes it, and releases the lock.
    void release_to_frozen_waiter(Actor& frozen, std::chrono::milliseconds ttl, Queued<>& behind) {
        frozen.tell("lock k " + std::to_string(ttl.count()) + " 60000");
        ASSERT_TRUE(queue_reaches(server_, 1));
        behind.add(client(server_));
        frozen.pause();
        EXPECT_TRUE(holder_.release(held_));
    }

    RedisServer server_;
    Relay first_link_{server_.port()};
    Relay second_link_{server_.port()};
    Locks holder_ = client(server_);
    LockToken held_ = holder_.acquire("k", sleepy);
};

// ---- holders -------------------------------------------------------------------------------------------

TEST_F(HandOffFaults, first_waiter_follows_the_refreshes_and_takes_over_when_the_holder_is_killed) {
    EXPECT_TRUE(holder_.release(held_));
    Actor holder{server_.url()};
    ASSERT_EQ(holder.ask("lock k 900 10000"), "locked");
    Queued waiters{server_};
    waiters.add(client(first_link_));
    waiters.add(client(server_));
    const std::size_t before = first_link_.requests();
    const auto lived = time_of([] { let_pass(900ms); });
    const std::size_t polls = first_link_.requests() - before;
    EXPECT_LE(polls, static_cast<std::size_t>(lived / 450ms)) << repeat_if_stalled(100ms);
    EXPECT_FALSE(waiters[0].has_got_it() && holder.ask("held k") == "yes") << "two holders";
    EXPECT_FALSE(waiters[0].has_got_it()) << repeat_if_stalled(300ms);
    holder.kill();
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiters[0].gets_it()); }), 900ms + slack);
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(HandOffFaults, second_waiter_takes_over_when_the_holder_and_the_first_waiter_are_killed) {
    EXPECT_TRUE(holder_.release(held_));
    Actor holder{server_.url()};
    ASSERT_EQ(holder.ask("lock k 900 10000"), "locked");
    holder.tell("lock k 900 60000");  // it waits for its own lock, as another of its threads would
    ASSERT_TRUE(queue_reaches(server_, 1));
    Queued waiters{server_, 1};
    holder.kill();
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiters[0].gets_it()); }), 900ms + slack);
}

TEST_F(HandOffFaults, holder_with_plain_set_and_del_is_followed_in_order) {
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_EQ(server_.cli({"SET", "lock:k", "foreign", "NX"}), "OK");
    Queued waiters{server_, 4, polling};
    EXPECT_EQ(owner_on(server_), "foreign");
    server_.command({"DEL", "lock:k"});
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiters[0].gets_it()); }), 50ms + slack);
    EXPECT_TRUE(waiters.are_served_in_order());
    EXPECT_TRUE(becomes_empty(server_));
}

// As after the recall of a cancelled call, which deletes its key without a message.
TEST_F(HandOffFaults, release_that_finds_its_key_gone_wakes_the_first_waiter) {
    Queued waiters{server_, 1, sleepy};
    server_.command({"DEL", "lock:k"});
    EXPECT_FALSE(holder_.release(held_));
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(HandOffFaults, caller_in_a_slow_observer_does_not_hold_up_the_next_of_its_client) {
    struct Stuck final : Observer {
        void on_event(const Event& event) override {
            if (event.kind == Event::Kind::waiting && !is_entered.exchange(true)) is_let_go.wait(false);
        }
        std::atomic<bool> is_entered{false};
        std::atomic<bool> is_let_go{false};
    } observer;
    auto locks = client(server_, {.operation_timeout = 10s, .observer = &observer});
    const Contender first{locks};
    EXPECT_TRUE(poll_until([&] { return observer.is_entered.load(); }, in_the_end));
    Contender second{locks};
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(second.gets_it());
    observer.is_let_go = true;
    observer.is_let_go.notify_one();
    second.let_go();
    EXPECT_TRUE(first.gets_it());
}

TEST_F(HandOffFaults, holder_without_hand_off_is_followed_in_order) {
    EXPECT_TRUE(holder_.release(held_));
    auto old = client(server_, {.operation_timeout = 10s, .hand_off = false});
    const LockToken held = old.acquire("k", sleepy);
    Queued waiters{server_, 4, polling};
    Monitor monitor{server_};
    EXPECT_TRUE(old.release(held));
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiters[0].gets_it()); }), 50ms + slack);
    for (const Names& command : monitor.stop()) {
        const auto has = [&](std::string_view word) { return std::ranges::count(command, word) > 0; };
        EXPECT_FALSE(has(held.token()) && has("waiters:{lock:k}"));
    }
    EXPECT_TRUE(waiters.are_served_in_order());
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_F(HandOffFaults, reserved_lock_keeps_out_clients_that_know_no_queue) {
    auto old = client(server_, {.operation_timeout = 10s, .hand_off = false});
    Queued waiters{server_};
    waiters.add(client_with_two_links());
    const std::string name = queue_on(server_).at(0);
    second_link_.hold(Way::to_client);
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_EQ(owner_on(server_), name) << repeat_if_stalled(missed_turn);
    ASSERT_EQ(server_.cli({"SET", "lock:k", "foreign", "NX", "PX", "100"}), "(nil)")
        << repeat_if_stalled(missed_turn);
    ASSERT_FALSE(old.try_lock("k").was_free()) << repeat_if_stalled(missed_turn);
    second_link_.heal();
    EXPECT_TRUE(waiters.are_served());
}

// ---- waiters -------------------------------------------------------------------------------------------

TEST_F(HandOffFaults, killed_waiters_are_skipped_at_once) {
    std::array<Actor, 2> doomed{Actor{server_.url()}, Actor{server_.url()}};
    Queued waiters{server_};
    for (std::size_t i = 0; i < doomed.size(); ++i) {
        doomed.at(i).tell("lock k 60000 60000");
        ASSERT_TRUE(queue_reaches(server_, 2 * i + 1));
        waiters.add(client(server_));
    }
    for (Actor& each : doomed) each.kill();
    ASSERT_TRUE(channels_reach(server_, 2));
    const auto took = time_of([&] {
        EXPECT_TRUE(holder_.release(held_));
        EXPECT_TRUE(waiters.are_served_in_order());
    });
    EXPECT_LT(took, slack);  // a reservation for each of the dead would take 2 s
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_F(HandOffFaults, queue_of_a_killed_waiter_expires) {
    Actor doomed{server_.url()};
    doomed.tell("lock k 60000 1500");
    ASSERT_TRUE(queue_reaches(server_, 1)) << repeat_if_stalled(missed_turn);
    doomed.kill();
    EXPECT_GT(server_.executed("zadd"), 0U);
    EXPECT_TRUE(poll_until([&] { return server_.cli({"KEYS", "*"}) == "lock:k"; }, 1500ms + slack));
}

TEST_F(HandOffFaults, frozen_waiter_costs_one_second_and_is_served_when_it_wakes) {
    Actor frozen{server_.url()};
    Queued waiters{server_};
    ASSERT_NO_FATAL_FAILURE(release_to_frozen_waiter(frozen, 1min, waiters));
    EXPECT_LT(time_of([&] { ASSERT_TRUE(waiters[0].gets_it()); }), 1s + slack);
    const std::string owner = owner_on(server_);
    frozen.resume();  // it reads the message of a turn that is over
    ASSERT_TRUE(queue_reaches(server_, 1));
    EXPECT_EQ(owner_on(server_), owner);
    EXPECT_TRUE(waiters.are_served());
    EXPECT_TRUE(poll_until([&] { return is_taken_by_a_holder(); }, in_the_end));
}

TEST_F(HandOffFaults, frozen_waiter_costs_no_more_than_its_ttl) {
    Actor frozen{server_.url()};
    Queued waiters{server_};
    ASSERT_NO_FATAL_FAILURE(release_to_frozen_waiter(frozen, 200ms, waiters));
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiters[0].gets_it()); }), 200ms + slack);
}

TEST_F(HandOffFaults, waiter_that_gives_up_passes_on_the_turn_that_it_has_not_heard_of) {
    Queued waiters{server_};
    waiters.add(client_with_two_links());
    waiters.add(client(server_));
    second_link_.hold(Way::to_client);
    EXPECT_TRUE(holder_.release(held_));
    server_.command(
        {"PEXPIRE", "lock:k", "300000"});  // so that only the first waiter can end the reservation
    waiters[0].give_up();
    EXPECT_FALSE(waiters[0].has_got_it());
    EXPECT_TRUE(waiters[1].gets_it());
}

TEST_F(HandOffFaults, waiter_that_gives_up_while_its_claim_is_under_way_passes_on_the_lock) {
    Queued waiters{server_};
    waiters.add(client(first_link_));
    server_.command({"SCRIPT", "LOAD", kunci::detail::scripts::claim.text});
    // The message passes, and so does the claim, but not its reply.
    first_link_.hold(Way::to_server);
    const auto before = first_link_.bytes(Way::to_client);
    EXPECT_TRUE(holder_.release(held_));
    constexpr std::size_t longer_than_a_reply = 80;
    ASSERT_TRUE(poll_until([&] { return first_link_.bytes(Way::to_client) > before + longer_than_a_reply; },
                           in_the_end));
    first_link_.hold(Way::to_client);
    first_link_.let_go(Way::to_server);
    ASSERT_TRUE(poll_until([&] { return is_taken_by_a_holder(); }, in_the_end));
    waiters.add(client(server_));
    waiters[0].give_up();
    first_link_.heal();
    EXPECT_FALSE(waiters[0].has_got_it());
    EXPECT_TRUE(waiters[1].gets_it()) << "the lock is " << owner_on(server_);
}

TEST_F(HandOffFaults, waiter_that_gives_up_at_any_instant_of_its_turn_stops_nobody) {
    EXPECT_TRUE(holder_.release(held_));
    auto fickle = client(server_);
    auto steady = client(server_);
    for (int round = 0; round < 60; ++round) {
        const LockToken held = holder_.acquire("k", polling);
        ASSERT_TRUE(queue_reaches(server_, 0));
        Contender first{fickle};
        ASSERT_TRUE(queue_reaches(server_, 1));
        const Contender second{steady};
        ASSERT_TRUE(queue_reaches(server_, 2));
        const std::jthread releases{[&] { EXPECT_TRUE(holder_.release(held)); }};
        for (const Deadline at = within(round * 10us); SteadyClock::now() < at;) std::this_thread::yield();
        first.give_up();
        ASSERT_TRUE(second.gets_it()) << "round " << round << ", the lock is " << owner_on(server_);
    }
}

TEST_F(HandOffFaults, client_that_is_destroyed_leaves_the_queue_and_its_subscription) {
    std::optional locks{client(server_)};
    Contender first{*locks};
    ASSERT_TRUE(queue_reaches(server_, 1));
    Queued waiters{server_, 1};
    first.give_up();
    EXPECT_LT(time_of([&] { locks.reset(); }), slack);
    EXPECT_TRUE(channels_reach(server_, 1));
    EXPECT_TRUE(queue_reaches(server_, 1));
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiters.are_served());
}

TEST_F(HandOffFaults, client_is_destroyed_at_once_while_its_subscription_hangs) {
    std::optional locks{client_with_two_links()};
    second_link_.hold(Way::to_client);
    Contender waiter{*locks};
    ASSERT_TRUE(poll_until([&] { return second_link_.requests() > 0; }, in_the_end));
    const auto took = time_of([&] {
        waiter.give_up();
        locks.reset();
    });
    EXPECT_LT(took, slack);
    second_link_.heal();
    EXPECT_TRUE(poll_until([&] { return second_link_.open() == 0; }, in_the_end));
}

// ---- the subscription ----------------------------------------------------------------------------------

// miintto/redis-lock-py#3
TEST_F(HandOffFaults, release_before_the_subscription_stands_is_not_missed) {
    auto locks = client_with_two_links();
    second_link_.hold(Way::both);
    const Contender waiter{locks};
    // The second refusal tells the holder's TTL. After it the waiter sleeps.
    ASSERT_TRUE(poll_until([&] { return server_.executed("pttl") > 0; }, in_the_end));
    EXPECT_TRUE(holder_.release(held_));
    second_link_.heal();
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiter.gets_it()); }), slack);
}

TEST_F(HandOffFaults, waiter_polls_while_its_subscription_gets_no_answer) {
    auto locks = client_with_two_links();
    second_link_.drop(Way::both);
    const Contender waiter{locks, polling};
    ASSERT_TRUE(poll_until([&] { return second_link_.accepted() > 0; }, in_the_end));
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiter.gets_it()); }), 50ms + slack);
}

TEST_F(HandOffFaults, lost_message_costs_one_poll_and_no_turn) {
    Queued waiters{server_};
    waiters.add(client_with_two_links(), polling);
    waiters.add(client(server_), polling);
    second_link_.drop(Way::to_client);
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiters[0].gets_it()); }), 50ms + slack);
    EXPECT_TRUE(poll_until([&] { return second_link_.dropped_replies() > 0; }, in_the_end));
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(HandOffFaults, subscription_that_has_lost_a_message_is_replaced) {
    auto locks = client_with_two_links();
    {
        const Contender waiter{locks, polling};
        ASSERT_TRUE(queue_reaches(server_, 1));
        second_link_.drop(Way::to_client);
        EXPECT_TRUE(holder_.release(held_));
        ASSERT_TRUE(waiter.gets_it());
        ASSERT_TRUE(poll_until([&] { return second_link_.dropped_replies() > 0; }, in_the_end));
    }
    second_link_.heal();  // the open link stays deaf
    held_ = holder_.acquire("k", polling);
    const Contender waiter{locks};
    ASSERT_TRUE(poll_until([&] { return second_link_.accepted() > 1; }, in_the_end));
    ASSERT_TRUE(queue_reaches(server_, 1));
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiter.gets_it());
}

TEST_F(HandOffFaults, waiters_keep_their_places_when_their_subscriptions_are_killed) {
    Queued waiters{server_, 4};
    const Names before = queue_on(server_);
    EXPECT_EQ(server_.cli({"CLIENT", "KILL", "TYPE", "pubsub"}), "4");
    ASSERT_TRUE(channels_reach(server_, 4));
    EXPECT_EQ(queue_on(server_), before);
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(HandOffFaults, release_while_the_subscription_is_down_is_found_when_it_is_back) {
    Queued waiters{server_};
    waiters.add(client_with_two_links());
    second_link_.refuse();
    second_link_.cut();
    ASSERT_TRUE(channels_reach(server_, 0));
    EXPECT_TRUE(holder_.release(held_));
    second_link_.heal();
    EXPECT_TRUE(waiters.are_served());
}

TEST_F(HandOffFaults, subscriptions_that_are_killed_again_and_again_cause_few_commands) {
    constexpr std::size_t count = 20;
    Queued waiters{server_, count, polling};
    const auto kill_and_pause = [&] {
        server_.command({"CLIENT", "KILL", "TYPE", "pubsub"});
        let_pass(100ms);
    };
    // The first retries come quickly, because most closes are single events.
    for (const Deadline end = within(in_the_end); server_.executed("subscribe") < 5 * count;) {
        ASSERT_LT(SteadyClock::now(), end);
        kill_and_pause();
    }
    std::vector<Names> commands;
    const std::chrono::duration<double> took = time_of([&] {
        Monitor monitor{server_};
        for (int i = 0; i < 15; ++i) kill_and_pause();
        commands = monitor.stop();
    });
    std::erase_if(commands, [](const Names& command) { return command.front() == "CLIENT"; });
    std::map<std::string, int> kinds;
    for (const Names& each : commands) ++kinds[each.front() == "EVALSHA" ? each.at(1) : each.front()];
    EXPECT_LT(static_cast<double>(commands.size()) / took.count(), 150) << ::testing::PrintToString(kinds);
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiters.are_served());
}

// ---- the server ----------------------------------------------------------------------------------------

TEST_F(HandOffFaults, script_flush_costs_no_turn) {
    Queued waiters{server_, 3};
    forget_scripts(server_);
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_TRUE(waiters[0].gets_it());
    forget_scripts(server_);
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(HandOffFaults, restart_wakes_the_waiters_and_they_queue_again) {
    Queued waiters{server_, 3};
    server_.restart();
    const auto holders = [&] {
        return int{waiters[0].has_got_it()} + int{waiters[1].has_got_it()} + int{waiters[2].has_got_it()};
    };
    ASSERT_TRUE(poll_until([&] { return holders() > 0; }, in_the_end));
    ASSERT_TRUE(queue_reaches(server_, 2));
    EXPECT_EQ(holders(), 1);
    EXPECT_TRUE(waiters.are_served());
}

TEST_F(HandOffFaults, waiters_return_to_their_places_when_the_queue_is_deleted) {
    Queued waiters{server_, 4, polling};
    const Names before = queue_on(server_);
    EXPECT_EQ(server_.cli({"DEL", "waiters:{lock:k}", "waiters-order:{lock:k}", "waiters-alive:{lock:k}"}),
              "3");
    ASSERT_TRUE(queue_reaches(server_, 4));
    EXPECT_EQ(queue_on(server_), before);
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiters.are_served());
}

/// What is left of the lock "k". It shows a step of the clock, which Valkey 9 does not notice at once.
[[nodiscard]] std::chrono::milliseconds life_on(const RedisServer& server) {
    return std::chrono::milliseconds{server.command({"PTTL", "lock:k"}).integer()};
}

TEST(HandOffClocks, newcomer_queues_behind_the_others_after_the_servers_clock_is_set_back) {
    WallClock clock;
    const RedisServer server{{}, clock.environment()};
    auto holder = client(server);
    const LockToken held = holder.acquire("k", sleepy);
    Queued waiters{server, 2};
    clock.step(-1h);
    ASSERT_TRUE(poll_until([&] { return life_on(server) > 1h; }, in_the_end));
    for (int i = 0; i < 2; ++i) waiters.add(client(server));
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served_in_order());
    EXPECT_TRUE(becomes_empty(server));
}

TEST(HandOffClocks, waiters_return_to_their_places_after_the_servers_clock_is_set_forward) {
    WallClock clock;
    const RedisServer server{{}, clock.environment()};
    auto holder = client(server);
    const LockToken held = holder.acquire("k", {.ttl = 2h});
    Queued waiters{server, 4, polling};
    const Names before = queue_on(server);
    clock.step(1h);  // the queue expires, and the lock does not
    ASSERT_TRUE(poll_until([&] { return life_on(server) <= 1h; }, in_the_end));
    EXPECT_TRUE(poll_until([&] { return queue_on(server) == before; }, in_the_end));
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served());
    EXPECT_TRUE(becomes_empty(server));
}

// ---- forks ---------------------------------------------------------------------------------------------

#if KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS()
TEST_F(HandOffFaults, child_that_is_forked_after_a_wait_has_a_subscription_of_its_own) {
    auto locks = client(server_);
    // Each wait has its own name. The holder would subscribe for a lock that it has just passed on.
    const auto is_woken = [&](const std::string& name) {
        const LockToken held = holder_.acquire(name, sleepy);
        const Contender waiter{locks, sleepy, name};
        return queue_reaches(server_, 1) && holder_.release(held) && waiter.gets_it();
    };
    ASSERT_TRUE(is_woken("before"));
    EXPECT_TRUE(holds_in_child([&] { return is_woken("child") && channels_on(server_).size() == 2; }));
    ASSERT_TRUE(channels_reach(server_, 1));
    EXPECT_TRUE(is_woken("after"));
    EXPECT_EQ(server_.executed("subscribe"), 2U);
}

TEST_F(HandOffFaults, child_that_is_forked_during_a_wait_queues_behind_its_parent) {
    std::optional locks{client(server_)};
    const Contender waiter{*locks};
    ASSERT_TRUE(queue_reaches(server_, 1));
    const Names of_parent = queue_on(server_);
    EXPECT_TRUE(holds_in_child([&] {
        Contender of_child{*locks};
        const bool is_behind = queue_reaches(server_, 2) && queue_on(server_).front() == of_parent.front();
        of_child.give_up();
        locks.reset();
        return is_behind && queue_reaches(server_, 1);
    }));
    EXPECT_EQ(queue_on(server_), of_parent);
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiter.gets_it());
    EXPECT_EQ(server_.executed("subscribe"), 2U);
}

TEST_F(HandOffFaults, child_does_not_keep_the_subscription_of_its_dead_parent_open) {
    std::array<int, 2> lifeline{};  // the child lives until the test closes it
    ASSERT_EQ(::pipe(lifeline.data()), 0);
    EXPECT_TRUE(holds_in_child([&]() -> bool {
        ::close(lifeline[1]);
        auto locks = client(server_);
        const Contender waiter{locks};
        if (!queue_reaches(server_, 1)) return false;
        if (::fork() != 0) ::_exit(0);
        char none = 0;
        ::_exit(locks.try_acquire("child") && ::read(lifeline[0], &none, 1) == 0 ? 0 : 1);
    }));
    EXPECT_TRUE(poll_until([&] { return server_.cli({"EXISTS", "lock:child"}) == "1"; }, in_the_end));
    EXPECT_TRUE(channels_reach(server_, 0));
    for (const int each : lifeline) ::close(each);
}
#endif

// ---- rights --------------------------------------------------------------------------------------------

struct Rights {
    std::string name;
    Names rules;  ///< They follow the rules that allow everything.
};

void PrintTo(const Rights& rights,
             std::ostream* out) {  // NOLINT(readability-identifier-naming): GoogleTest's
    *out << rights.name;
}

/// A server with the user "app", who lacks a right that the queue needs.
class HandOffRights : public ::testing::TestWithParam<Rights> {
  protected:
    void SetUp() override {
        server_.command({"ACL", "SETUSER", "app", "on", ">secret", "+@all", "~*"});
        const bool has_channel_rights = server_.cli({"ACL", "SETUSER", "app", "allchannels"}) == "OK";
        if (!has_channel_rights && GetParam().name == "no_channels") GTEST_SKIP() << "it needs Redis 6.2";
        for (const std::string& rule : GetParam().rules) {
            if (rule == "resetchannels" && !has_channel_rights) continue;
            ASSERT_EQ(server_.cli({"ACL", "SETUSER", "app", rule}), "OK") << rule;
        }
    }

    [[nodiscard]] Locks restricted() {
        return client(scheme() + "app:secret@127.0.0.1:" + std::to_string(server_.port()),
                      {.operation_timeout = 10s, .observer = &observer_});
    }

    /// A waiter of `locks` meets the refusal, and still gets the lock from `holder`.
    void expect_waiter_to_poll(Locks holder, Locks locks) {
        const LockToken held = holder.acquire("k", sleepy);
        Contender waiter{locks, polling};
        ASSERT_TRUE(
            poll_until([&] { return !server_.command({"ACL", "LOG"}).elements().empty(); }, in_the_end));
        // The release comes some polls later. The try that follows the refusal would find an earlier one.
        const std::size_t before = server_.executed("evalsha");
        ASSERT_TRUE(poll_until([&] { return server_.executed("evalsha") >= before + 6; }, in_the_end));
        EXPECT_TRUE(holder.release(held));
        EXPECT_LT(time_of([&] { ASSERT_TRUE(waiter.gets_it()); }), 50ms + slack);
        waiter.give_up();
        EXPECT_TRUE(waiter.has_released());
        expect_no_harm();
    }

    void expect_no_harm() const {
        for (const auto kind : {Event::Kind::trouble, Event::Kind::failed, Event::Kind::release_failed}) {
            EXPECT_EQ(observer_.count(kind), 0U);
        }
        for (const std::string& key : texts_of(server_.command({"KEYS", "*"}))) {
            EXPECT_NE(server_.command({"PTTL", key}).integer(), -1) << key;
        }
    }

    const RedisServer server_;
    RecordingObserver observer_;
};

TEST_P(HandOffRights, let_a_waiter_poll) {
    expect_waiter_to_poll(restricted(), restricted());
}

TEST_P(HandOffRights, let_a_waiter_follow_a_holder_with_all_rights) {
    expect_waiter_to_poll(client(server_), restricted());
}

TEST_P(HandOffRights, let_a_holder_release_to_waiters_with_all_rights) {
    auto holder = restricted();
    const LockToken held = holder.acquire("k", sleepy);
    Queued waiters{server_, 3, polling};
    EXPECT_TRUE(holder.release(held));
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiters[0].gets_it()); }), 50ms + slack);
    EXPECT_TRUE(waiters.are_served_in_order());
    expect_no_harm();
}

INSTANTIATE_TEST_SUITE_P(
    Without, HandOffRights,
    ::testing::Values(Rights{"no_publish", {"-publish"}}, Rights{"no_subscribe", {"-subscribe"}},
                      Rights{"no_channels", {"resetchannels"}},
                      Rights{"no_keys_of_waiters", {"resetkeys", "~lock:*"}},
                      Rights{"only_the_mark", {"resetkeys", "~lock:*", "~waiters:*"}},
                      Rights{"no_sorted_sets", {"-@sortedset"}}, Rights{"no_hashes", {"-@hash"}},
                      Rights{"no_time", {"-time"}},
                      Rights{"those_of_a_plain_lock",
                             {"-@all", "resetkeys", "resetchannels", "+set", "+get", "+del", "+pttl",
                              "+pexpire", "+evalsha", "+eval", "~lock:*"}}),
    [](const auto& each) { return each.param.name; });

}  // namespace kunci::test::hand_off::in_trouble
