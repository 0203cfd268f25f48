#include <kunci/recursive_mutex.hpp>
#include <kunci/run_every.hpp>

#include "party.hpp"
#include "support/batch_crowd.hpp"
#include "support/locks_on_redis.hpp"
#include "support/queue_reaches.hpp"
#include "support/recording_observer.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <future>
#include <mutex>
#include <stop_token>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class BesideTheLastRelease : public ::testing::Test {
  protected:
    const RedisServer server_;
    Locks locks_ = client(server_);
    Party old_{Version::release, server_.url(), "web-1"};
    std::atomic<std::size_t> entries_{0};
};

TEST_F(BesideTheLastRelease, batches_take_turns_with_its_waiter) {
    const BatchCrowd crowd{locks_, entries_};
    for (int round = 0; round < 3; ++round) {
        ASSERT_TRUE(crowd.goes_on());
        ASSERT_TRUE(old_.locks("k wait"));
        const std::size_t before = entries_;
        ASSERT_TRUE(queue_reaches(server_, 1));
        EXPECT_EQ(entries_, before);
        ASSERT_EQ(old_.ask("unlock k"), "true");
    }
}

TEST_F(BesideTheLastRelease, batches_leave_gaps_for_its_tries_and_go_on_after_its_death) {
    const BatchCrowd crowd{locks_, entries_};
    ASSERT_TRUE(crowd.goes_on());
    ASSERT_TRUE(poll_until([&] { return old_.locks("k ttl=1"); }, 20s, 50ms));
    old_.kill();
    EXPECT_TRUE(crowd.goes_on());
}

TEST_F(BesideTheLastRelease, a_recursive_mutex_keeps_it_out_until_the_outermost_unlock) {
    RecursiveMutex mutex{locks_, "k"};
    std::unique_lock outermost{mutex};
    std::unique_lock{mutex}.unlock();
    EXPECT_EQ(old_.ask("lock k"), "refused");
    outermost.unlock();
    EXPECT_TRUE(old_.locks("k"));
    EXPECT_FALSE(mutex.try_lock());
}

TEST_F(BesideTheLastRelease, a_periodic_job_does_not_overlap_its_holder_of_the_same_key) {
    ASSERT_TRUE(old_.locks("job"));
    std::stop_source shutdown;
    RecordingObserver observer;
    Locks locks = client(server_, {.operation_timeout = 10s, .observer = &observer});
    auto instance = std::async(std::launch::async, [&] {
        run_every(locks, "job", 1h, {.cancel = shutdown.get_token()}, [&] {
            ++entries_;
            EXPECT_EQ(Party(Version::release, server_.url(), "web-2").ask("lock job"), "refused");
            shutdown.request_stop();
        });
    });
    EXPECT_TRUE(observer.await(Event::Kind::refused));
    EXPECT_EQ(entries_, 0U);
    EXPECT_EQ(old_.ask("unlock job"), "true");
    instance.get();
    EXPECT_EQ(entries_, 1U);
    EXPECT_TRUE(old_.locks("job"));
}

}  // namespace
}  // namespace kunci::test
