// What becomes of a lock when memory runs out for a moment.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "integration/memory/allocations.hpp"
#include "support/locks_on_redis.hpp"
#include "support/recording_observer.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <exception>
#include <new>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>

namespace {

using namespace std::chrono_literals;
using kunci::Command;
using kunci::Deadline;
using kunci::Outcome;
using kunci::test::failing_allocation;
using kunci::test::within;

/// Answers the first refresh as it is told, and fails one allocation right behind that.
class ForgetfulConnection {
  public:
    ForgetfulConnection(kunci::testing::InMemoryConnection inner, Outcome answer, int allocation)
        : inner_{std::move(inner)}, answer_{std::move(answer)}, allocation_{allocation} {}

    Outcome execute(const Command& command, Deadline deadline) {
        if (command.name() != "EVALSHA" || allocation_ == 0) return inner_.execute(command, deadline);
        failing_allocation = std::exchange(allocation_, 0);
        return std::move(answer_);
    }

  private:
    kunci::testing::InMemoryConnection inner_;
    Outcome answer_;
    int allocation_;
};

/// Whether a lock is held for ten TTLs though that happens to its first refresh.
bool survives(const Outcome& answer, int allocation) {
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    kunci::test::RecordingObserver observer;
    kunci::DistributedLock locks{
        ForgetfulConnection{server.connect(), answer, allocation}, clock, {.observer = &observer}};
    const auto guard = locks.lock("k", {.ttl = 3s});
    const auto end = clock.now() + 30s;
    while (clock.now() < end && guard.held()) {
        // Only when the loss timer and the refresher sleep, so that time does not run away from them.
        if (clock.sleepers() >= 2) clock.advance(100ms);
        std::this_thread::yield();
    }
    return guard.held();
}

TEST(OutOfMemory, for_a_moment_while_the_answer_to_a_refresh_is_read_costs_no_lock) {
    const Outcome answers[] = {
        kunci::Reply::integer(2000), kunci::Reply::error("LOADING Redis is loading the dataset in memory"),
        kunci::Fault::not_sent(kunci::Errc::unreachable, "redis at somewhere: connect: Connection refused"),
        kunci::Fault::maybe_executed("redis at somewhere: the connection broke before the answer")};
    for (const Outcome& answer : answers) {
        for (int allocation = 1; allocation <= 6; ++allocation) {
            EXPECT_TRUE(survives(answer, allocation)) << "allocation " << allocation << " failed";
        }
    }
}

/// Fails one allocation right behind the answer to the first SET. `loses_it`: that answer is lost.
class ShortOfMemory {
  public:
    ShortOfMemory(kunci::testing::InMemoryConnection inner, int allocation, bool loses_it)
        : inner_{std::move(inner)}, allocation_{allocation}, loses_it_{loses_it} {}

    Outcome execute(const Command& command, Deadline deadline) {
        Outcome outcome = inner_.execute(command, deadline);
        if (command.name() != "SET") return outcome;
        if (std::exchange(loses_it_, false)) outcome = kunci::Fault{};
        failing_allocation = std::exchange(allocation_, 0);
        return outcome;
    }

  private:
    kunci::testing::InMemoryConnection inner_;
    int allocation_;
    bool loses_it_;
};

/// `take(locks)` has the lock `key` while its result lives. Returns how many times there was no memory for that.
int failures_without_a_key_left(const std::string& key, const auto& take, bool loses_answer = false) {
    int failed = 0;
    for (int allocation = 1; allocation <= 12; ++allocation) {
        kunci::testing::ManualClock clock;
        kunci::testing::InMemoryServer server{clock};
        kunci::DistributedLock locks{ShortOfMemory{server.connect(), allocation, loses_answer}, clock};
        try {
            const auto held = take(locks);
            failing_allocation = 0;
        } catch (const std::exception&) {  // bad_alloc, or an Error if it has hit the connection
            ++failed;
            const auto is_gone = [&] { return server.command({"EXISTS", "lock:" + key}).integer() == 0; };
            EXPECT_TRUE(kunci::test::poll_until(is_gone, 20s)) << "allocation " << allocation << " failed";
        }
    }
    return failed;
}

TEST(OutOfMemory, when_the_lock_was_granted_leaves_no_key_behind) {
    const auto lock = [](auto& locks) { return locks.lock("k", {.hold_at_least = 60s}); };
    EXPECT_GE(failures_without_a_key_left("k", lock), 3);
}

TEST(OutOfMemory, when_the_token_of_a_long_key_is_made_leaves_no_key_behind) {
    const std::string key(200, 'k');
    const auto acquire = [&](auto& locks) { return locks.acquire(key); };
    EXPECT_GE(failures_without_a_key_left(key, acquire), 1);
}

TEST(OutOfMemory, when_the_answer_to_the_first_try_is_lost_leaves_no_key_behind) {
    const std::string key(900, 'k');  // its commands take memory, too
    const auto acquire = [&](auto& locks) { return locks.acquire(key); };
    EXPECT_GE(failures_without_a_key_left(key, acquire, true), 2);
}

/// Commands for two servers.
class ManyCommands {
  public:
    /// `shared`: while another thread uses the same connections.
    explicit ManyCommands(bool shared) {
        if (shared) other_ = std::jthread{[this](const std::stop_token& stop) { use_as_well(stop); }};
    }

    /// Where the allocation of that number fails while they are submitted, or when their replies are there already: each has
    /// its outcome, soon, and a true one.
    void run(int allocation, bool answered) {
        for (auto* server : {&first_, &second_}) {
            server->redis.command({"DEL", "list"});
            ASSERT_TRUE(server->connection.execute(Command{"PING"}, within(20s)).has_reply());
        }
        const std::string text(100, 'x');  // takes memory to receive
        kunci::HiredisConnection::Calls calls;
        int submitted = 0;
        if (!answered) failing_allocation = allocation;
        for (std::uint64_t tag = 0; tag < 6; ++tag) {
            Server& server = tag % 2 == 0 ? first_ : second_;
            const Command command =
                tag % 2 == 0 ? Command{"RPUSH"}.add("list").add("element") : Command{"ECHO"}.add(text);
            guarded([&] {
                calls.submit(server.connection, command, within(20s), tag);
                ++submitted;
            });
        }
        int ended = 0;
        int pushed = 0;
        std::int64_t last_length = 0;
        const auto note = [&](const std::optional<kunci::Completion>& next) {
            if (!next) return;
            ++ended;
            const bool is_push = next->tag % 2 == 0;
            if (is_push) ++pushed;
            if (next->outcome.has_reply() && is_push) {
                // Those before it of which nothing is known may have been executed or not.
                const std::int64_t length = next->outcome.reply().integer();
                EXPECT_GT(length, std::exchange(last_length, length));
                EXPECT_LE(length, pushed);
            } else if (next->outcome.has_reply()) {
                EXPECT_EQ(next->outcome.reply(), kunci::Reply::string(text));
            } else {
                EXPECT_EQ(next->outcome.fault().delivery, kunci::Fault::Delivery::maybe_executed);
            }
        };
        if (answered) {
            for (auto* server : {&first_, &second_}) server->redis.pause();
            note(calls.next(Deadline::min()));  // sends them, if the other thread has not
            for (auto* server : {&first_, &second_}) {
                server->redis.resume();
                for (int i = 0; i < 2; ++i)
                    server->redis.command({"PING"});  // it has answered what came before
            }
            failing_allocation = allocation;
        }
        const auto begun = kunci::SteadyClock::now();
        while (ended < submitted && kunci::SteadyClock::now() - begun < 20s) {
            guarded([&] { note(calls.next(within(20s))); });
        }
        failing_allocation = 0;
        EXPECT_EQ(ended, submitted) << "allocation " << allocation;
        EXPECT_LT(kunci::SteadyClock::now() - begun, 1s + kunci::test::slack) << "allocation " << allocation;
    }

    [[nodiscard]] int failed() const { return failed_; }

    /// Whether the other thread gets further replies from both servers.
    [[nodiscard]] bool still_serve_other_thread() const {
        const int before[] = {first_.echoes, second_.echoes};
        return kunci::test::poll_until(
            [&] { return first_.echoes > before[0] && second_.echoes > before[1]; }, 20s);
    }

  private:
    struct Server {
        kunci::test::RedisServer redis;
        kunci::HiredisConnection connection{redis.url()};
        std::atomic<int> echoes = 0;  // that the other thread has got
    };

    template <typename Action>
    void guarded(Action action) {
        try {
            action();
        } catch (const std::bad_alloc&) {
            ++failed_;
        }
    }

    /// Its calls may throw, too. The thread whose allocation fails sends the commands of both.
    void use_as_well(const std::stop_token& stop) {
        for (int i = 0; !stop.stop_requested(); ++i) {
            const std::string text = std::to_string(i);
            Server& server = i % 2 == 0 ? first_ : second_;
            guarded([&] {
                const Outcome echo = server.connection.execute(Command{"ECHO"}.add(text), within(20s));
                if (!echo.has_reply()) return;
                EXPECT_EQ(echo.reply().text(), text);
                ++server.echoes;
            });
        }
    }

    Server first_;
    Server second_;
    std::atomic<int> failed_ = 0;
    std::jthread other_;
};

TEST(OutOfMemory, at_any_point_leaves_each_of_many_commands_its_outcome_and_others_the_connection) {
    for (const bool shared : {false, true}) {
        ManyCommands commands{shared};
        for (int allocation = 1; allocation <= 50; ++allocation) commands.run(allocation, false);
        for (int allocation = 1; allocation <= 20; ++allocation) commands.run(allocation, true);
        EXPECT_GE(commands.failed(), 5);
        EXPECT_TRUE(!shared || commands.still_serve_other_thread());
    }
}

TEST(OutOfMemory, when_commands_are_late_only_delays_what_is_told_of_them) {
    kunci::test::RedisServer server;
    for (int allocation = 1; allocation <= 8; ++allocation) {
        kunci::HiredisConnection connection{server.url()};
        if (allocation % 2 == 0) {
            ASSERT_TRUE(connection.execute(Command{"PING"}, within(20s)).has_reply());
        }
        server.pause();
        kunci::HiredisConnection::Calls calls;
        calls.submit(connection, Command{"PING"}, within(100ms), 1);
        EXPECT_FALSE(calls.next(within(50ms)));
        kunci::test::let_pass(60ms);  // the command is late when next() looks
        std::optional<kunci::Completion> late;
        failing_allocation = allocation;
        for (int i = 0; i < 3 && !late; ++i) {
            try {
                late = calls.next(within(10s));
            } catch (const std::bad_alloc&) {
                continue;
            }
        }
        failing_allocation = 0;
        server.resume();
        ASSERT_TRUE(late) << "allocation " << allocation;
        ASSERT_FALSE(late->outcome.has_reply());
        EXPECT_EQ(late->outcome.fault().delivery, kunci::Fault::Delivery::maybe_executed);
    }
}

TEST(OutOfMemory, in_the_copy_of_a_reply_only_throws) {
    const auto reply = kunci::Reply::array({kunci::Reply::string(std::string(100, 'x'))});
    for (const int allocation : {1, 2}) {  // of the array, and of the string
        std::optional<kunci::Reply> copy;
        EXPECT_THROW((failing_allocation = allocation, copy = reply), std::bad_alloc);
    }
}

}  // namespace
