// A call that waits for no holder must not take the orphan of its own client for a holder.
#include <kunci/batch_mutex.hpp>
#include <kunci/kunci.hpp>
#include <kunci/run_every.hpp>
#include <kunci/testing.hpp>

#include "support/recording_observer.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <stop_token>

namespace kunci::test::own_orphan {

using namespace std::chrono_literals;

/// Sends no script until a try has been refused. So the release of the first guard is still owed at that try.
struct WithLateReleases {
    Outcome execute(const Command& command, Deadline deadline) {
        if (command.name() != "SET" && !*has_refused)
            return Fault::not_sent(Errc::unreachable, "no connection");
        Outcome outcome = inner.execute(command, deadline);
        if (command.name() == "SET" && outcome.reply() == Reply::nil()) *has_refused = true;
        return outcome;
    }
    testing::InMemoryConnection inner;
    std::atomic<bool>* has_refused;
};

class OwnOrphan : public ::testing::Test {
  protected:
    OwnOrphan() { static_cast<void>(locks_.lock("k", {.ttl = 1h})); }

    testing::InMemoryServer server_;
    std::atomic<bool> has_refused_ = false;
    RecordingObserver observer_;
    DistributedLock<WithLateReleases> locks_{WithLateReleases{server_.connect(), &has_refused_},
                                             {.operation_timeout = 30s, .observer = &observer_}};
};

TEST_F(OwnOrphan, does_not_refuse_the_try_of_a_batch_mutex) {
    BatchMutex mutex{locks_, "k"};
    ASSERT_TRUE(mutex.try_lock());
    mutex.unlock();
    EXPECT_TRUE(has_refused_);
}

TEST_F(OwnOrphan, does_not_refuse_the_try_of_a_periodic_job) {
    std::stop_source stop;
    run_every(locks_, "k", 1h, {.cancel = stop.get_token()}, [&] { stop.request_stop(); });
    EXPECT_TRUE(has_refused_);
    EXPECT_EQ(observer_.count(Event::Kind::refused), 0U);
}

}  // namespace kunci::test::own_orphan
