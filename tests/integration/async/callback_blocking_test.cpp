// No code of the application can cost a lock of the callback client its refreshes, or the notice of its loss.
#include "callback_bench.hpp"
#include "support/at_destruction.hpp"

#include <list>
#include <stop_token>

namespace kunci::test::with_callbacks::blocking {

class BlockedCallback : public CallbackBench, public Observer {
  protected:
    /// The client must end before the destructor of its observer begins, which rewrites the vptr.
    void TearDown() override {
        gate_.open();
        locks_.reset();
    }

    void on_event(const Event& event) override {
        if (event.key == "lock:blocks") gate_.enter();
    }

    /// `guard` has a TTL of 2 s. It outlasts that, and then hears of a loss.
    void expect_refreshes_and_notice(const CallbackLockGuard& guard) {
        const auto open_at_the_end = at_destruction([this] { gate_.open(); });
        const std::stop_token lost = guard.stop_token();
        const TimePoint first_end = guard.valid_until();
        EXPECT_TRUE(poll_until([&] { return guard.valid_until() > first_end + 2s; }, in_the_end))
            << repeat_if_stalled(1s);
        server_.command({"DEL", "lock:k"});
        EXPECT_TRUE(poll_until([&] { return lost.stop_requested(); }, in_the_end));
    }

    static inline const AsyncLockOptions brief{.ttl = 2s, .wait_timeout = 10s};
};

TEST_F(BlockedCallback, of_a_call) {
    const CallbackLockGuard guard = lock("k", brief);
    locks_->lock("blocks", lasting,
                 [this](const CallbackError&, const CallbackLockGuard&) { gate_.enter(); });
    ASSERT_TRUE(gate_.is_entered());
    expect_refreshes_and_notice(guard);
}

TEST_F(BlockedCallback, that_posts) {
    make_client([this, calls = 0](const std::function<void()>& function) mutable {
        if (++calls > 1) gate_.enter();
        function();
    });
    const CallbackLockGuard guard = lock("k", brief);
    locks_->lock("blocks", lasting, Answer<CallbackLockGuard>{});
    ASSERT_TRUE(gate_.is_entered());
    expect_refreshes_and_notice(guard);
}

TEST_F(BlockedCallback, of_the_observer) {
    make_client({}, this);
    const CallbackLockGuard guard = lock("k", brief);
    locks_->lock("blocks", lasting, Answer<CallbackLockGuard>{});
    ASSERT_TRUE(gate_.is_entered());
    expect_refreshes_and_notice(guard);
}

TEST_F(BlockedCallback, of_many_stop_tokens) {
    constexpr int many = 8;
    std::list<CallbackLockGuard> others;
    std::list<std::stop_callback<std::function<void()>>> blocking;
    const auto open_first = at_destruction([this] { gate_.open(); });
    for (int i = 0; i < many; ++i) {
        others.push_back(lock("other" + std::to_string(i), brief));
        blocking.emplace_back(others.back().stop_token(), [this] { gate_.enter(); });
    }
    server_.command({"FLUSHALL"});
    ASSERT_TRUE(gate_.is_entered(many));
    expect_refreshes_and_notice(lock("k", brief));
}

}  // namespace kunci::test::with_callbacks::blocking
