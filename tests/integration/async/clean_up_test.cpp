// Cleaning up after a fault must go on while the loop runs, and must not keep a program from ending.
#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <array>
#include <cstddef>
#include <functional>
#include <stdexcept>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test::on_loop::clean_up {

class AsyncCleanUp : public OneServer {
  protected:
    /// Leaves `locks` with an acquire that has got no reply, and so may still arrive.
    void lose_a_reply(AsyncLockOperations& locks) {
        warm_up(locks);
        server_.pause();
        std::error_code error;
        EXPECT_FALSE(loop_.await(locks.lock("k", {.ttl = 5min, .wait_timeout = 100ms}, error)).was_free());
        EXPECT_EQ(error, Errc::no_answer);
    }
    [[nodiscard]] std::size_t releases() const {
        return server_.executed("evalsha") + server_.executed("eval");
    }
};

TEST_F(AsyncCleanUp, a_release_without_an_answer_keeps_the_loop_running) {
    lose_a_reply(locks_);
    EXPECT_FALSE(loop_.runs_dry(300ms));
    server_.resume();
    EXPECT_TRUE(loop_.runs_dry());
}

TEST_F(AsyncCleanUp, follow_ups_go_on_while_the_loop_has_other_work_and_do_not_keep_it_running) {
    occupy();  // a release that finds its key would show that the acquire has arrived
    for (const Executor& executor : loop_.kinds_of_executor()) {
        AsyncDistributedLock locks{executor, HiredisConnection{server_.url()}, unhurried};
        lose_a_reply(locks);
        server_.resume();
        ASSERT_TRUE(loop_.runs_dry());
        const std::size_t before = releases();
        const Job other_work = loop_.spawn(sleep_for(1h));
        EXPECT_TRUE(loop_.run_until([&] { return releases() >= before + 2; }));
        EXPECT_FALSE(loop_.runs_dry(20ms)) << "the other work no longer counts";
        other_work.cancel();
        EXPECT_TRUE(loop_.runs_dry());
        EXPECT_TRUE(other_work.has_ended());
    }
}

TEST_F(AsyncCleanUp, a_minority_that_is_dead_or_hangs_does_not_keep_the_loop_running) {
    std::array<RedisServer, 4> others;
    std::vector<HiredisConnection> connections;
    connections.emplace_back(server_.url());
    for (const RedisServer& each : others) connections.emplace_back(each.url());
    AsyncRedlock locks{loop_.executor(), std::move(connections)};
    AsyncLockGuard guard = loop_.await(locks.lock("k", {.ttl = 5min, .wait_timeout = 10s}));
    ASSERT_TRUE(loop_.run_until([&] { return is_taken() && all_have_key(others, "lock:k"); }));
    others[0].kill();
    others[1].pause();
    std::error_code error;  // a busy machine may make the release fail, which changes nothing here
    static_cast<void>(loop_.await(guard.release(error)));
    EXPECT_TRUE(loop_.runs_dry());
}

TEST_F(AsyncCleanUp, an_idle_client_closes_its_subscription_while_the_loop_has_other_work) {
    occupy();
    Answer<AsyncLockGuard> waiter;
    locks_.lock("k", sleepy, waiter.cancellable());
    ASSERT_TRUE(queue_reaches(1));
    waiter.signal.emit(Cancellation::terminal);
    loop_.spawn(sleep_for(1h));
    EXPECT_TRUE(loop_.run_until([&] { return server_.command({"PUBSUB", "CHANNELS"}).elements().empty(); }));
}

TEST_F(AsyncCleanUp, a_handler_that_throws_on_a_strand_does_not_keep_the_loop_running) {
    occupy();
    AsyncDistributedLock locks{
        make_strand(loop_.executor()), HiredisConnection{server_.url()}, {.hand_off = false}};
    const std::function<void(std::error_code, AsyncLockGuard)> thrower = [](std::error_code, AsyncLockGuard) {
        throw std::domain_error("the handler has failed");
    };
    locks.lock("k", {.wait_timeout = 200ms, .retry_interval = 1min}, thrower);
    EXPECT_THROW(static_cast<void>(loop_.runs_dry()), std::domain_error);
    EXPECT_TRUE(loop_.runs_dry());
}

}  // namespace kunci::test::on_loop::clean_up
