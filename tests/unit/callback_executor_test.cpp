#include <kunci/engine/driver/callback_executor.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <functional>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

namespace {

using kunci::driver::CallbackExecutor;

class Told final : public CallbackExecutor::Task {
  public:
    explicit Told(std::function<void()> callback = nullptr) : callback_{std::move(callback)} {}
    void tell() noexcept override {
        if (callback_) callback_();
        ++times;
    }
    std::atomic<int> times = 0;

  private:
    std::function<void()> callback_;
};

/// Tellers, and the thread that has time to start more of them.
class CallbackExecutorTest : public testing::Test {
  protected:
    ~CallbackExecutorTest() override {
        done_ = true;
        starter_.join();
    }

    std::atomic<bool> called_ = true;
    std::atomic<bool> done_ = false;
    CallbackExecutor executor_{CallbackExecutor::Urgency::at_once, [this] { called_ = true; }};
    std::thread starter_{[this] {
        while (!done_) {
            if (called_.exchange(false)) executor_.start_wanted();
            std::this_thread::yield();
        }
    }};
};

TEST_F(CallbackExecutorTest, tells_each_though_the_callbacks_of_all_others_wait) {
    constexpr int all_news = 20;
    std::atomic<int> begun = 0;
    std::vector<std::shared_ptr<Told>> all;
    for (int i = 0; i < all_news; ++i) {
        all.push_back(std::make_shared<Told>([&] {
            ++begun;
            while (begun < all_news) std::this_thread::yield();
        }));
    }
    for (const auto& each : all) executor_.tell(each);
    while (begun < all_news) std::this_thread::yield();
    for (const auto& each : all) {
        executor_.settle(*each);
        EXPECT_EQ(each->times, 1);
    }
}

TEST_F(CallbackExecutorTest, settles_what_nobody_has_to_tell) {
    const Told never;
    executor_.settle(never);
    EXPECT_EQ(never.times, 0);
}

TEST_F(CallbackExecutorTest, gives_up_what_it_has_told_before_that_is_known) {
    auto told = std::make_shared<Told>();
    const Told* address = told.get();
    const std::weak_ptr<Told> weak = told;
    executor_.tell(told);
    told.reset();
    executor_.settle(*address);
    EXPECT_TRUE(weak.expired());
}

TEST(CallbackExecutor, may_be_settled_and_destroyed_by_what_they_tell) {
    auto executor = std::make_unique<CallbackExecutor>(CallbackExecutor::Urgency::at_once, [] {});
    std::atomic<bool> destroyed = false;
    std::shared_ptr<Told> told;
    told = std::make_shared<Told>([&] {
        executor->settle(*told);
        executor.reset();
        destroyed = true;
    });
    executor->start_wanted();
    executor->tell(told);
    while (!destroyed) std::this_thread::yield();
    while (told.use_count() > 1) std::this_thread::yield();
}

}  // namespace
