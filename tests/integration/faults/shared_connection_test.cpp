// What networks do to a connection that 8 threads use at once: who gets which reply, when, and what was executed. With
// one caller at a time: transport_test.cpp.
#include "support/locks_on_redis.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using Way = Relay::Way;

/// A fault that comes again and again while the threads go on.
struct LinkFault {
    const char* name;
    int times;
    /// Nothing is lost by it: a caller with time to wait is answered, whatever becomes of the others.
    bool harmless;
    std::function<void(RedisServer&, Relay&, int)> inject;
};

class SharedConnection : public ::testing::TestWithParam<LinkFault> {
  protected:
    static constexpr std::size_t callers = 8;

    /// Lets 8 threads repeat `call(thread, number)`, which returns whether it was answered, through all the trouble.
    template <typename Call>
    void call_through_trouble(Call call) {
        std::atomic<bool> over = false;
        std::vector<std::jthread> threads;
        for (std::size_t t = 0; t < callers; ++t) {
            threads.emplace_back([&, t] {
                for (int i = 0; !over; ++i) ++(call(t, i) ? answered_ : failed_);
            });
        }
        expect_answers();
        for (int time = 0; time < GetParam().times; ++time) {
            GetParam().inject(server_, relay_, time);
            expect_answers();
        }
        relay_.heal();
        expect_answers();
        over = true;
    }

    void expect_answers() {
        const int before = answered_;
        EXPECT_TRUE(poll_until([&] { return answered_ >= before + 5 * static_cast<int>(callers); }, 20s))
            << "hardly anybody is answered any more";
    }

    RedisServer server_{
        {"--appendonly", "yes", "--appendfsync", "no"}};  // what was executed outlives a restart
    Relay relay_{server_.port()};
    std::atomic<int> answered_ = 0;
    std::atomic<int> failed_ = 0;
};

INSTANTIATE_TEST_SUITE_P(
    While, SharedConnection,
    ::testing::Values(
        LinkFault{"replies_are_late", 5, true,
                  [](RedisServer&, Relay& relay, int) { relay.delay(Way::to_client, 0ms, 60ms); }},
        LinkFault{"replies_come_in_pieces", 5, true,
                  [](RedisServer&, Relay& relay, int) { relay.trickle(Way::to_client, 3, 1ms); }},
        LinkFault{"the_server_stands_still", 5, true,
                  [](RedisServer& server, Relay&, int) {
                      server.pause();
                      let_pass(200ms);
                      server.resume();
                  }},
        LinkFault{"replies_are_lost", 3, false,
                  [](RedisServer&, Relay& relay, int) {
                      const auto before = relay.dropped_replies();
                      relay.drop_replies(1);
                      EXPECT_TRUE(poll_until([&] { return relay.dropped_replies() > before; }, 20s));
                  }},
        LinkFault{"the_link_is_cut_at_any_byte", 40, false,
                  [](RedisServer&, Relay& relay, int time) {
                      const auto before = relay.cuts();
                      relay.cut_after(time % 2 == 0 ? Way::to_server : Way::to_client,
                                      static_cast<std::size_t>(time) * 7);
                      EXPECT_TRUE(poll_until([&] { return relay.cuts() > before; }, 20s));
                  }},
        LinkFault{"the_link_is_held", 2, false,
                  [](RedisServer&, Relay& relay, int) {
                      relay.hold(Way::both);
                      let_pass(800ms);
                      relay.let_go(Way::both);
                  }},
        LinkFault{"a_connection_has_gone_silent", 3, false,
                  [](RedisServer&, Relay& relay, int) { relay.hold_open_connections(); }},
        LinkFault{"the_server_is_restarted", 3, false,
                  [](RedisServer& server, Relay&, int) {
                      server.kill();
                      server.restart();
                  }}),
    [](const auto& each) { return std::string{each.param.name}; });

/// What one thread was told of its commands.
struct Told {
    std::map<std::string, std::int64_t> answered;  // and the answer
    std::vector<std::string> not_sent;
    std::vector<std::string> wrong;
    Duration latest{0};  // after a deadline
};

// redis/hiredis#306, sewenew/redis-plus-plus#579
TEST_P(SharedConnection, gives_each_thread_its_own_replies_in_its_own_time_and_the_truth_about_the_others) {
    std::array<Told, callers> told;
    {
        HiredisConnection connection{relay_.url()};
        call_through_trouble([&](std::size_t thread, int number) {
            // Every other thread has little time, so that no limit can be taken for another: 30, 60, 90 and 120 ms.
            const bool patient = thread % 2 == 0;
            const auto limit = patient ? 2s : 15ms * (thread + 1);
            const Deadline deadline = SteadyClock::now() + limit;
            Told& mine = told[thread];
            const auto word_of = [&](std::uint64_t part) {
                return std::to_string(thread) + ':' + std::to_string(number) + ':' + std::to_string(part);
            };
            const bool echo = number % 2 == 0;
            const auto command_of = [&](std::uint64_t part) {
                Command command{echo ? "ECHO" : "RPUSH"};
                if (!echo) command.add("log");
                return command.add(word_of(part));
            };
            const auto note = [&](std::uint64_t part, const Outcome& outcome) {
                const std::string word = word_of(part);
                mine.latest = std::max<Duration>(mine.latest, SteadyClock::now() - deadline);
                if (!outcome.has_reply()) {
                    const Fault& fault = outcome.fault();
                    if (fault.delivery == Fault::Delivery::not_sent) mine.not_sent.push_back(word);
                    EXPECT_FALSE(patient && GetParam().harmless) << repeat_if_stalled(1s) << fault.message;
                } else if (echo) {
                    if (outcome.reply() != Reply::string(word))
                        mine.wrong.push_back(to_text(outcome.reply()));
                } else {
                    mine.answered[word] = outcome.reply().integer();
                }
                return outcome.has_reply();
            };
            if (thread < callers / 2) return note(0, connection.execute(command_of(0), deadline));
            // The others have several under way at once, and now and then leave some of them behind.
            constexpr std::uint64_t parts = 3;
            HiredisConnection::Calls calls;
            for (std::uint64_t i = 0; i < parts; ++i) calls.submit(connection, command_of(i), deadline, i);
            bool answered = false;
            for (int i = number % 8 == 0 ? 1 : 0; i < static_cast<int>(parts); ++i) {
                const auto next = calls.next(Deadline::max());
                if (!next) {
                    mine.wrong.push_back("no outcome");
                    break;
                }
                answered = note(next->tag, next->outcome);
            }
            return answered;
        });
    }
    EXPECT_GT(failed_, 0) << "there was no trouble";
    // What was under way is executed, or never will be.
    ASSERT_TRUE(poll_until([&] { return relay_.open() == 0; }, 20s));
    std::map<std::string, std::int64_t> executed;  // and its place, which was the answer
    const Reply log = server_.command({"LRANGE", "log", "0", "-1"});
    for (const Reply& word : log.elements()) {
        const auto place = static_cast<std::int64_t>(executed.size()) + 1;
        EXPECT_TRUE(executed.emplace(word.text(), place).second) << word.text() << " was executed twice";
    }
    for (const Told& each : told) {
        EXPECT_EQ(each.wrong, std::vector<std::string>{});
        EXPECT_LT(each.latest, slack);
        for (const auto& [word, answer] : each.answered) {
            const auto place = executed.find(word);
            EXPECT_EQ(answer, place == executed.end() ? 0 : place->second) << "the reply to " << word;
        }
        for (const auto& word : each.not_sent) EXPECT_FALSE(executed.contains(word)) << word;
    }
}

// redis/hiredis#306
TEST_P(SharedConnection, of_a_lock_client_grants_each_thread_what_it_has_asked_for) {
    server_.command({"SET", "lock:taken", "stranger", "PX", "600000"});
    std::array<std::vector<LockToken>, callers> granted;
    std::atomic<int> stolen = 0;
    {
        auto locks = client(relay_, {.operation_timeout = 60ms});
        call_through_trouble([&](std::size_t thread, int number) {
            std::error_code error;
            const auto key = std::to_string(thread) + ':' + std::to_string(number);
            if (auto token = locks.try_acquire(key, {.ttl = 600s}, error)) {
                granted[thread].push_back(*std::move(token));
            }
            if (locks.try_acquire("taken", {}, error)) ++stolen;
            return !error;
        });
    }
    EXPECT_EQ(stolen, 0);
    EXPECT_EQ(server_.cli({"GET", "lock:taken"}), "stranger");
    RawClient control = server_.control();
    for (const auto& tokens : granted) {
        for (const LockToken& each : tokens) {
            EXPECT_EQ(to_text(control.command({"GET", each.key()})), each.token());
        }
    }
}

}  // namespace
}  // namespace kunci::test
