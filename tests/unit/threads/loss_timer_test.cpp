#include <kunci/engine/threads/loss_thread.hpp>
#include <kunci/testing/manual_clock.hpp>

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::TimePoint;
using kunci::detail::tasks::Watched;
using kunci::detail::threads::LossThread;
using kunci::testing::ManualClock;

/// Something that ends at an instant which the test may move.
class Ends final : public Watched {
  public:
    explicit Ends(TimePoint end) : at{end} {}

    std::optional<TimePoint> poll(TimePoint now) override {
        ++polls;
        if (during_poll) std::exchange(during_poll, nullptr)();
        if (now < at.load()) return at.load();
        ++told;
        return std::nullopt;
    }

    void await_told() const {
        while (told == 0) std::this_thread::yield();
    }

    std::atomic<TimePoint> at;
    std::atomic<int> polls = 0;
    std::atomic<int> told = 0;
    std::function<void()> during_poll;  // set before it is watched
};

TEST(LossTimer, tells_when_the_time_has_come_and_only_once) {
    ManualClock clock;
    LossThread timer{clock};
    const auto ends = std::make_shared<Ends>(clock.now() + 1s);
    timer->add(ends, clock.now() + 1s);
    ASSERT_TRUE(clock.await_sleepers(1));
    clock.advance(1s - 1ns);
    EXPECT_EQ(ends->told, 0);
    clock.advance(1ns);
    ends->await_told();
    ASSERT_TRUE(clock.await_sleepers(1));
    clock.advance(1h);
    EXPECT_EQ(ends->told, 1);
}

TEST(LossTimer, tells_in_order_of_time_not_of_registration) {
    ManualClock clock;
    LossThread timer{clock};
    const auto late = std::make_shared<Ends>(clock.now() + 3s);
    const auto early = std::make_shared<Ends>(clock.now() + 1s);
    timer->add(late, late->at.load());
    ASSERT_TRUE(clock.await_sleepers(1));
    timer->add(early, early->at.load());
    while (clock.sleepers() != 1) std::this_thread::yield();
    clock.advance(1s);
    early->await_told();
    EXPECT_EQ(late->told, 0);
    ASSERT_TRUE(clock.await_sleepers(1));
    clock.advance(2s);
    late->await_told();
}

TEST(LossTimer, follows_an_end_that_has_moved) {
    ManualClock clock;
    LossThread timer{clock};
    const auto ends = std::make_shared<Ends>(clock.now() + 1s);
    timer->add(ends, ends->at.load());
    ASSERT_TRUE(clock.await_sleepers(1));
    ends->at = clock.now() + 5s;  // refreshed; the timer is not told
    clock.advance(1s);
    ASSERT_TRUE(clock.await_sleepers(1));
    EXPECT_EQ(ends->polls, 1);
    EXPECT_EQ(ends->told, 0);
    clock.advance(4s);
    ends->await_told();
    EXPECT_EQ(ends->polls, 2);
}

/// The machine is suspended whenever the test says so.
class SuspendableClock final : public kunci::Clock {
  public:
    [[nodiscard]] TimePoint now() const noexcept override { return clock_.now(); }
    void sleep_until(kunci::Wakeup& wakeup, TimePoint until) override { clock_.sleep_until(wakeup, until); }
    bool watch_until(kunci::Wakeup& wakeup, TimePoint until) override {
        watcher_ = &wakeup;
        clock_.sleep_until(wakeup, until);
        return suspended_.exchange(false);
    }

    void suspend() {
        while (watcher_ == nullptr || !clock_.await_sleepers(1)) std::this_thread::yield();
        suspended_ = true;
        watcher_.load()->signal();
    }

  private:
    ManualClock clock_;
    std::atomic<kunci::Wakeup*> watcher_ = nullptr;
    std::atomic<bool> suspended_ = false;
};

TEST(LossTimer, polls_everything_when_the_machine_was_suspended) {
    SuspendableClock clock;
    LossThread timer{clock};
    std::vector<std::shared_ptr<Ends>> all;
    for (int i = 0; i < 3; ++i) {
        all.push_back(std::make_shared<Ends>(clock.now() + 1h));
        timer->add(all.back(), all.back()->at.load());
    }
    clock.suspend();
    for (const auto& each : all) {
        while (each->polls == 0) std::this_thread::yield();
        EXPECT_EQ(each->told, 0);
    }
}

TEST(LossTimer, polls_at_once_when_asked_to) {
    ManualClock clock;
    LossThread timer{clock};
    const auto ends = std::make_shared<Ends>(clock.now() + 1h);
    timer->add(ends, ends->at.load());
    ends->at = TimePoint::min();
    timer->poll_now(*ends);
    ends->await_told();
}

TEST(LossTimer, does_not_miss_what_changes_during_a_poll) {
    ManualClock clock;
    LossThread timer{clock};
    const auto ends = std::make_shared<Ends>(clock.now() + 1h);
    // The first poll sees the old end, and `poll_now` is called meanwhile.
    ends->during_poll = [&] { timer->poll_now(*ends); };
    timer->add(ends, clock.now());
    while (ends->polls < 2) std::this_thread::yield();
    EXPECT_EQ(ends->told, 0);
}

TEST(LossTimer, drops_what_was_cancelled) {
    ManualClock clock;
    LossThread timer{clock};
    auto ends = std::make_shared<Ends>(clock.now() + 1s);
    const auto other = std::make_shared<Ends>(clock.now() + 1s);
    timer->add(ends, ends->at.load());
    timer->add(other, other->at.load());
    timer->cancel(*ends);
    const std::weak_ptr<Ends> weak = ends;
    clock.advance(1s);
    other->await_told();
    EXPECT_EQ(ends->polls, 0);
    ends.reset();
    EXPECT_TRUE(weak.expired()) << "the timer must not keep it";
    timer->cancel(*other);  // that it was told already does no harm
}

TEST(LossTimer, does_not_watch_again_what_was_cancelled_during_a_poll) {
    ManualClock clock;
    LossThread timer{clock};
    auto ends = std::make_shared<Ends>(clock.now() + 1h);
    std::atomic<bool> given_up = false;
    ends->during_poll = [&] {
        timer->cancel(*ends);
        given_up = true;
    };
    const std::weak_ptr<Ends> weak = ends;
    timer->add(ends, clock.now());
    while (!given_up) std::this_thread::yield();
    ends.reset();
    while (!weak.expired()) std::this_thread::yield();
}

TEST(LossTimer, lets_one_wait_for_the_end_of_a_poll) {
    ManualClock clock;
    LossThread timer{clock};
    const auto ends = std::make_shared<Ends>(clock.now() + 1h);
    std::atomic<bool> polling = false;
    std::atomic<bool> go_on = false;
    std::atomic<bool> polled = false;
    ends->during_poll = [&] {
        timer->cancel_and_wait(*ends);  // from the poll itself it returns at once
        polling = true;
        while (!go_on) std::this_thread::yield();
        polled = true;
    };
    timer->add(ends, clock.now());
    while (!polling) std::this_thread::yield();
    std::jthread waiter{[&] {
        timer->cancel_and_wait(*ends);
        EXPECT_TRUE(polled);
    }};
    go_on = true;
}

TEST(LossTimer, may_be_destroyed_while_it_watches) {
    ManualClock clock;
    std::vector<std::shared_ptr<Ends>> all;
    {
        LossThread timer{clock};
        for (int i = 0; i < 100; ++i) {
            all.push_back(std::make_shared<Ends>(clock.now() + 1s));
            timer->add(all.back(), all.back()->at.load());
        }
    }
    for (const auto& each : all) EXPECT_EQ(each.use_count(), 1);
}

TEST(LossTimer, may_be_destroyed_by_what_it_watches) {
    ManualClock clock;
    auto timer = std::make_unique<LossThread>(clock);
    const auto ends = std::make_shared<Ends>(clock.now());
    std::atomic<bool> watched = false;
    std::atomic<bool> destroyed = false;
    ends->during_poll = [&] {
        while (!watched) std::this_thread::yield();
        timer.reset();
        destroyed = true;
    };
    (*timer)->add(ends, clock.now());
    watched = true;
    while (!destroyed) std::this_thread::yield();
    while (ends.use_count() != 1) std::this_thread::yield();
}

}  // namespace
