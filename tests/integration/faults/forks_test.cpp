// What only the blocking client does in a forked child, where it goes on working.
#include "support/locks_on_redis.hpp"
#include "support/process_facts.hpp"
#include "support/recording_observer.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST(ForkedChild, finds_the_stop_token_of_its_parents_mutex_stopped) {
    const RedisServer server;
    auto locks = client(server);
    DistributedMutex mutex{locks, "mutex"};
    const std::scoped_lock locked{mutex};
    const std::stop_token lost = mutex.stop_token();
    EXPECT_TRUE(holds_in_child([&] { return lost.stop_requested(); }));
    EXPECT_FALSE(lost.stop_requested());
}

#if KUNCI_TEST_CAN_FORK_AMONG_THREADS()
TEST(ForkedChild, is_told_the_loss_once_when_it_asks_the_guard) {
    const RedisServer server;
    RecordingObserver observer;
    auto locks = client(server, {.operation_timeout = 10s, .observer = &observer});
    const auto guard = locks.lock("k");
    EXPECT_TRUE(holds_in_child([&] {
        return guard.stop_token().stop_requested() && !guard.held() && observer.count(Event::Kind::lost) == 1;
    }));
}
#endif

#if KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS()
TEST(ForkedChild, keeps_no_connection_and_no_thread_when_its_lock_object_and_guards_are_gone) {
    const RedisServer server;
    const std::size_t before = open_descriptors();
    std::optional locks{client(server)};
    std::optional shared{locks->lock("shared")};
    std::optional own{locks->lock("own", {.own_refresher = true})};
    EXPECT_TRUE(holds_in_child([&] {
        const bool has_locked = locks->lock("child").held();
        shared.reset();
        own.reset();
        locks.reset();
        return has_locked && open_descriptors() == before &&
               poll_until([] { return threads_of_this_process() == 1; }, 10s);
    }));
    EXPECT_TRUE(shared->release() && own->release());
}

TEST(ForkedChild, locks_on_several_servers_though_another_thread_was_in_the_first_acquire) {
    const std::array<RedisServer, 3> servers;
    for (int i = 0; i < 300; ++i) {
        Redlock<HiredisConnection> locks{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
        const auto takes = [&](const std::string& who) {
            return locks.try_acquire(who + std::to_string(i)).has_value();
        };
        const std::jthread first{[&] { EXPECT_TRUE(takes("parent")); }};
        for (const Deadline fork_at = within(i * 5us); SteadyClock::now() < fork_at;)
            std::this_thread::yield();
        ASSERT_TRUE(holds_in_child([&] { return takes("child"); })) << i;
    }
}
#endif

}  // namespace
}  // namespace kunci::test
