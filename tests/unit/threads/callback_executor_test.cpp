#include <kunci/engine/threads/callback_executor.hpp>

#include "support/no_thread_starts.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <future>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

namespace {

using kunci::detail::threads::CallbackExecutor;

class CountingTask final : public CallbackExecutor::Callback {
  public:
    explicit CountingTask(std::function<void()> callback = nullptr) : callback_{std::move(callback)} {}
    void run() noexcept override {
        if (callback_) callback_();
        ++times;
    }
    std::atomic<int> times = 0;

  private:
    std::function<void()> callback_;
};

/// An executor, and the thread that starts its workers.
class CallbackExecutorTest : public testing::Test {
  protected:
    ~CallbackExecutorTest() override {
        done_ = true;
        starter_.join();
    }

    std::atomic<bool> called_ = true;
    std::atomic<bool> done_ = false;
    CallbackExecutor executor_{CallbackExecutor::Mode::concurrent, [this] { called_ = true; }};
    std::thread starter_{[this] {
        while (!done_) {
            if (called_.exchange(false)) executor_.start_worker_if_needed();
            std::this_thread::yield();
        }
    }};
};

TEST_F(CallbackExecutorTest, runs_each_task_though_all_others_block) {
    constexpr int task_count = 20;
    std::atomic<int> begun = 0;
    std::vector<std::shared_ptr<CountingTask>> all;
    for (int i = 0; i < task_count; ++i) {
        all.push_back(std::make_shared<CountingTask>([&] {
            ++begun;
            while (begun < task_count) std::this_thread::yield();
        }));
    }
    for (const auto& each : all) executor_.submit(each);
    while (begun < task_count) std::this_thread::yield();
    for (const auto& each : all) {
        executor_.finish(*each);
        EXPECT_EQ(each->times, 1);
    }
}

TEST_F(CallbackExecutorTest, does_not_run_a_task_that_was_never_submitted) {
    CountingTask never;
    executor_.finish(never);
    EXPECT_EQ(never.times, 0);
}

TEST_F(CallbackExecutorTest, drops_a_task_before_finish_returns) {
    auto task = std::make_shared<CountingTask>();
    CountingTask* address = task.get();
    const std::weak_ptr<CountingTask> weak = task;
    executor_.submit(task);
    task.reset();
    executor_.finish(*address);
    EXPECT_TRUE(weak.expired());
}

TEST(CallbackExecutor, lets_a_task_finish_itself_and_destroy_the_executor) {
    auto executor = std::make_unique<CallbackExecutor>(CallbackExecutor::Mode::concurrent, [] {});
    std::atomic<bool> destroyed = false;
    std::shared_ptr<CountingTask> task;
    task = std::make_shared<CountingTask>([&] {
        executor->finish(*task);
        executor.reset();
        destroyed = true;
    });
    executor->start_worker_if_needed();
    executor->submit(task);
    while (!destroyed) std::this_thread::yield();
    while (task.use_count() > 1) std::this_thread::yield();
}

// Otherwise a guard's destructor would return while its stop callback still runs.
TEST(CallbackExecutor, waits_for_a_task_that_runs_without_a_worker_since_no_thread_starts) {
    for (const bool awaits_all : {false, true}) {
        CallbackExecutor executor{CallbackExecutor::Mode::concurrent, [] {}};
        std::promise<std::thread::id> begun;
        std::promise<void> wait_ended;
        std::shared_ptr<CountingTask> task;
        task = std::make_shared<CountingTask>([&] {
            executor.finish(*task);  // does not wait for itself
            begun.set_value(std::this_thread::get_id());
            wait_ended.get_future().wait_for(std::chrono::milliseconds{100});  // must time out
        });
        executor.submit(task);
        const std::jthread starter{[&] {
            const kunci::test::NoThreadStarts exhausted;
            executor.start_worker_if_needed();
        }};
        EXPECT_EQ(begun.get_future().get(), starter.get_id());
        awaits_all ? executor.await_all() : executor.finish(*task);
        EXPECT_EQ(task->times, 1);
        wait_ended.set_value();
    }
}

}  // namespace
