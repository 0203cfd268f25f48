// Neither readers nor writers starve, whatever their clients can do. The simulation checks how soon each is served.
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>

#include "shared_bench.hpp"
#include "support/mentions.hpp"
#include "support/recording_observer.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <deque>
#include <memory>
#include <ostream>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test::hand_off::turns {

namespace scripts = kunci::detail::scripts;

/// A connection with no more than the concept asks for.
struct CannotSubscribe {
    Outcome execute(const Command& command, Deadline deadline) { return inner.execute(command, deadline); }

    HiredisConnection inner;
};

AnyClient usual(const RedisServer& server) {
    return std::make_shared<Locks>(client(server));
}
AnyClient without_hand_off(const RedisServer& server) {
    return std::make_shared<Locks>(client(server, {.operation_timeout = 10s, .hand_off = false}));
}
AnyClient cannot_subscribe(const RedisServer& server) {
    return std::make_shared<DistributedLock<CannotSubscribe>>(
        CannotSubscribe{HiredisConnection{server.url()}}, unhurried);
}
AnyClient may_not_subscribe(const RedisServer& server) {
    server.command({"ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-subscribe", "-publish"});
    return std::make_shared<Locks>(
        client(scheme() + "app:secret@127.0.0.1:" + std::to_string(server.port())));
}

struct Clients {
    const char* name;
    AnyClient (*make)(const RedisServer&);
};

void PrintTo(const Clients& clients, std::ostream* out) {
    *out << clients.name;
}

class SharedTurns : public ::testing::Test {
  protected:
    /// Starts four regulars, each with a client of its own.
    void start(const LockOptions& options, AnyClient (*make)(const RedisServer&) = usual) {
        for (int i = 0; i < 4; ++i) regulars_.add(make(server_), options);
        ASSERT_TRUE(regulars_.take_more_turns());
    }

    /// A stranger gets the lock twice by `ask`, and the regulars get it in between.
    void expect_turns(const auto& ask) {
        for (int i = 0; i < 2; ++i) {
            ASSERT_TRUE(succeeds_by_polling(ask));
            ASSERT_TRUE(regulars_.take_more_turns());
        }
    }
    /// The same with one call of `try_lock` for each. No more than `beside` regulars may hold the lock then.
    void expect_turns(LockOperations& locks, const LockOptions& options, int beside) {
        expect_turns([&] {
            const auto guard = locks.try_lock("k", options);
            EXPECT_TRUE(guard ? regulars_.inside() <= beside : options.wait_timeout == TimeSpan{});
            return guard.has_value();
        });
    }

    const RedisServer server_;
    Locks locks_ = client(server_);
    Regulars regulars_;
};

/// All clients of a test are alike.
class SharedTurnsAmong : public SharedTurns, public ::testing::WithParamInterface<Clients> {
  protected:
    [[nodiscard]] AnyClient make() const { return GetParam().make(server_); }
};

TEST_P(SharedTurnsAmong, writer_gets_in_beside_readers_that_overlap) {
    start(reading(polling), GetParam().make);
    expect_turns(*make(), patient, 0);
}

TEST_P(SharedTurnsAmong, reader_gets_in_beside_writers) {
    start(polling, GetParam().make);
    expect_turns(*make(), reading(patient), 0);
}

TEST_P(SharedTurnsAmong, newcomer_and_writer_get_into_a_semaphore_whose_queue_never_empties) {
    start(one_of(2, polling), GetParam().make);
    expect_turns(*make(), one_of(2, patient), 1);
    expect_turns(*make(), patient, 0);
    EXPECT_LE(regulars_.most_inside(), 2);
}

TEST_P(SharedTurnsAmong, threads_of_one_client_enter_together_after_a_writer) {
    const AnyClient locks = make();
    LockGuard writer = locks_.lock("k", at_once);
    std::deque<Contender> readers;
    for (int i = 0; i < 8; ++i) readers.emplace_back(*locks, reading(polling));
    ASSERT_TRUE(poll_until([&] { return server_.executed("type") > 2; }, in_the_end));
    EXPECT_TRUE(writer.release());
    for (const Contender& each : readers) EXPECT_TRUE(each.gets_it());
    readers.clear();
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_P(SharedTurnsAmong, threads_of_one_client_do_not_starve_a_writer) {
    const AnyClient locks = make();
    for (int i = 0; i < 8; ++i) regulars_.add(locks, reading(polling));
    ASSERT_TRUE(regulars_.take_more_turns());
    expect_turns(*make(), patient, 0);
    expect_turns(*locks, patient, 0);
}

TEST_P(SharedTurnsAmong, writer_that_gives_up_lets_in_the_readers_behind_it) {
    const LockGuard stays = locks_.lock("k", reading());
    const std::vector clients{make(), make(), make()};
    Contender writer{*clients[0], polling};
    ASSERT_TRUE(queue_reaches(server_, 1));
    const Contender first{*clients[1], reading(polling)};
    const Contender second{*clients[2], reading(polling)};
    ASSERT_TRUE(queue_reaches(server_, 3)) << repeat_if_stalled(missed_turn);
    writer.give_up();
    EXPECT_TRUE(first.gets_it() && second.gets_it());
    EXPECT_TRUE(queue_reaches(server_, 0));
}

INSTANTIATE_TEST_SUITE_P(, SharedTurnsAmong,
                         ::testing::Values(Clients{"usual", usual},
                                           Clients{"without_hand_off", without_hand_off},
                                           Clients{"cannot_subscribe", cannot_subscribe},
                                           Clients{"may_not_subscribe", may_not_subscribe}),
                         [](const auto& each) { return std::string{each.param.name}; });

TEST_F(SharedTurns, writer_that_only_tries_gets_in_beside_readers_that_overlap) {
    start(reading(polling));
    expect_turns(locks_, at_once, 0);
}

// As a job that a shell starts again and again.
TEST_F(SharedTurns, writer_with_a_new_client_shows_its_intent_at_its_first_try) {
    for (const bool fencing : {false, true}) {
        const LockGuard reader = locks_.lock("k", reading());
        EXPECT_FALSE(client(server_).try_lock("k", {.fencing = fencing}).was_free());
        EXPECT_NE(server_.cli({"ZSCORE", "lock:k", "!writer"}), "") << fencing;
    }
}

TEST_F(SharedTurns, writer_that_only_sends_set_nx_gets_in_beside_readers_that_overlap) {
    start(reading(polling));
    // The writer stays for long enough that a slow waiter sees it.
    const auto ask = [&] { return server_.cli({"SET", "lock:k", "foreign", "NX", "PX", "500"}) == "OK"; };
    // It may miss a rare gap, or get in by luck without one. So that gap stays due until the group has seen it used.
    ASSERT_TRUE(succeeds_by_polling([&] {
        const Reply quiet_from = server_.command({"HGET", "waiters-alive:{lock:k}", "quiet"});
        const auto far_ahead = (std::chrono::system_clock::now() + 30s).time_since_epoch() / 1us;
        if (!quiet_from.is(Reply::Kind::nil) && std::stoll(quiet_from.text()) > far_ahead) return true;
        server_.command({"HSET", "waiters-alive:{lock:k}", "quiet", "1"});
        static_cast<void>(ask());
        return false;
    }));
    expect_turns(ask);
}

TEST_F(SharedTurns, reader_that_only_tries_gets_in_beside_writers) {
    start(polling);
    expect_turns(locks_, reading(), 0);
}

TEST_F(SharedTurns, one_that_only_tries_gets_into_a_semaphore_whose_queue_never_empties) {
    start(one_of(2, polling));
    expect_turns(locks_, one_of(2), 1);
    EXPECT_LE(regulars_.most_inside(), 2);
}

// The tries span two of the times at which a gap is due.
TEST_F(SharedTurns, readers_without_a_writer_never_queue) {
    start(reading(polling));
    for (const Deadline end = within(2200ms); SteadyClock::now() < end; let_pass(10ms))
        ASSERT_TRUE(locks_.try_lock("k", reading()).was_free());
    EXPECT_EQ(server_.executed("zrank"), 0U);
}

// The tries span two gaps.
TEST_F(SharedTurns, readers_are_not_refused_for_a_gap) {
    start(reading(polling));
    server_.command({"EVAL", scripts::claim.text, "1", "lock:k", "writer", "1"});
    for (const Deadline end = within(2200ms); SteadyClock::now() < end; let_pass(10ms)) {
        ASSERT_TRUE(locks_.try_lock("k", reading()).was_free());
        std::error_code error;
        ASSERT_TRUE(locks_.try_lock("k", reading({.wait_timeout = 1s}), error).was_free())
            << repeat_if_stalled(500ms);
    }
}

// The others come for longer than the time between two gaps.
TEST_F(SharedTurns, long_reader_keeps_no_other_reader_waiting) {
    const LockGuard stays = locks_.lock("k", reading());
    let_pass(1s);
    server_.command({"EVAL", scripts::claim.text, "1", "lock:k", "writer", "1"});
    for (const Deadline end = within(1500ms); SteadyClock::now() < end; let_pass(10ms))
        ASSERT_TRUE(locks_.try_lock("k", reading(patient)).was_free());
    EXPECT_EQ(server_.executed("subscribe"), 0U) << "a reader has waited";
}

TEST_F(SharedTurns, threads_of_one_client_read_in_one_turn_though_a_writer_waits_behind_the_first) {
    LockGuard writer = client(server_).lock("k", at_once);
    RecordingObserver observer;
    auto locks = client(server_, {.operation_timeout = 10s, .observer = &observer});
    std::deque<Contender> readers;
    for (int i = 0; i < 8; ++i) readers.emplace_back(locks, reading(sleepy));
    ASSERT_TRUE(queue_reaches(server_, 1));
    Queued next{server_, 1};
    ASSERT_TRUE(observer.await(Event::Kind::waiting, readers.size()));
    EXPECT_TRUE(writer.release());
    for (const Contender& each : readers) ASSERT_TRUE(each.gets_it()) << repeat_if_stalled(missed_turn);
    readers.clear();
    EXPECT_TRUE(next.are_served());
}

TEST_F(SharedTurns, threads_of_one_client_fill_all_places_of_a_semaphore_and_no_more) {
    LockGuard writer = client(server_).lock("k", at_once);
    std::deque<Contender> threads;
    for (int i = 0; i < 5; ++i) threads.emplace_back(locks_, one_of(3, sleepy));
    ASSERT_TRUE(queue_reaches(server_, 1));
    EXPECT_TRUE(writer.release());
    const auto inside = [&] { return std::ranges::count_if(threads, &Contender::has_got_it); };
    EXPECT_TRUE(poll_until([&] { return inside() >= 3; }, in_the_end));
    EXPECT_TRUE(queue_reaches(server_, 1));
    EXPECT_EQ(inside(), 3);
    for (Contender& each : threads) each.let_go();
    for (const Contender& each : threads) EXPECT_TRUE(each.gets_it());
}

TEST_F(SharedTurns, semaphore_serves_in_the_order_of_arrival) {
    const LockGuard stays = locks_.lock("k", one_of(2));
    LockGuard leaves = locks_.lock("k", one_of(2));
    Queued waiters{server_, 4, one_of(2, sleepy)};
    EXPECT_TRUE(leaves.release());
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(SharedTurns, writer_hears_when_only_a_dead_reader_is_left) {
    LockGuard alive = locks_.lock("k", {.ttl = 1h, .shared = true});
    Queued writer{server_, 1};
    // It passes the queue, as one that had come before the writer and had ended sooner.
    const std::string dead = std::string(32, 'a') + '*';
    server_.command({"EVAL", std::string{scripts::shared_claim.text}, "1", "lock:k", dead, "300", "tries"});
    EXPECT_TRUE(alive.release());
    EXPECT_TRUE(writer[0].gets_it());
}

TEST_F(SharedTurns, killed_writer_refuses_no_reader_that_tries) {
    const LockGuard stays = locks_.lock("k", reading());
    Relay link{server_.port()};
    Queued doomed{server_};
    doomed.add(client(link, {}));
    // Only a waiter that has said that it listens can be found out.
    const auto listens = [&] {
        return server_.cli({"HVALS", "waiters-alive:{lock:k}"}).find("listens") != std::string::npos;
    };
    ASSERT_TRUE(poll_until(listens, in_the_end));
    EXPECT_FALSE(locks_.try_lock("k", {.shared = true}).was_free());
    link.refuse();
    link.cut();
    ASSERT_TRUE(channels_reach(server_, 0));
    EXPECT_TRUE(locks_.try_lock("k", {.shared = true}).was_free());
}

TEST_F(SharedTurns, full_semaphore_says_so) {
    const LockGuard first = locks_.lock("k", {.limit = 2});
    const LockGuard second = locks_.lock("k", {.limit = 2});
    const auto refusal =
        thrown_by<LockAcquisitionFailed>([&] { static_cast<void>(locks_.lock("k", {.limit = 2})); });
    EXPECT_TRUE(mentions(refusal.what(), "no permit is free for a limit of 2"));
}

/// Runs with the options of a waiter that the server loses sight of, as if it had been killed.
class KilledWaiter : public SharedTurns, public ::testing::WithParamInterface<LockOptions> {};

TEST_P(KilledWaiter, keeps_out_none_of_those_behind_it) {
    const LockGuard stays = locks_.lock("k", reading());
    LockGuard strict = locks_.lock("k", one_of(2));
    Relay link{server_.port()};
    Queued doomed{server_};
    doomed.add(client(link, {}), GetParam());
    Queued waiters{server_, 2, reading(sleepy)};
    link.refuse();
    link.cut();
    ASSERT_TRUE(channels_reach(server_, 2));
    EXPECT_TRUE(strict.release());
    EXPECT_TRUE(waiters[0].gets_it() && waiters[1].gets_it());
}

INSTANTIATE_TEST_SUITE_P(, KilledWaiter, ::testing::Values(polling, reading(polling), one_of(2, polling)));

}  // namespace kunci::test::hand_off::turns
