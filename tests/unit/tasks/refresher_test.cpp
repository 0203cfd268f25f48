// One thread that keeps any number of locks alive: what the tests of guards, which have it behind them, do not show.
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "support/child_process.hpp"
#include "support/process_facts.hpp"
#include "support/recording_observer.hpp"
#include "support/rounds.hpp"

#include <gtest/gtest.h>
#include <sys/types.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::Command;
using kunci::Completion;
using kunci::Deadline;
using kunci::Event;
using kunci::LockGuard;
using kunci::Outcome;
using kunci::TimePoint;
using kunci::testing::InMemoryConnection;
using kunci::testing::InMemoryServer;
using kunci::testing::ManualClock;

[[nodiscard]] bool is_refresh(const Command& command) {
    if (command.size() < 2) return false;
    return command[1] == kunci::detail::scripts::refresh.sha1 ||
           command[1] == kunci::detail::scripts::refresh.text;
}

/// What became of commands that were submitted over a `SlowLink`.
struct Traffic {
    void hold() {
        const std::lock_guard lock{mutex};
        held = true;
    }
    /// Everything that is under way is answered, and what comes later at once.
    void let_go() {
        {
            const std::lock_guard lock{mutex};
            held = false;
        }
        changed.notify_all();
    }
    [[nodiscard]] bool await_under_way(std::size_t count) {
        std::unique_lock lock{mutex};
        return changed.wait_for(lock, 20s, [&] { return under_way >= count; });
    }
    /// Counts a command as under way, and returns when it is let go.
    void pass() {
        std::unique_lock lock{mutex};
        ++under_way;
        changed.notify_all();
        changed.wait(lock, [&] { return !held; });
        --under_way;
    }
    [[nodiscard]] std::size_t most() {
        const std::lock_guard lock{mutex};
        return most_under_way;
    }

    std::mutex mutex;
    std::condition_variable changed;
    // Guarded by mutex.
    bool held = false;
    std::size_t under_way = 0;
    std::size_t most_under_way = 0;
};

/// A connection on which the answers to submitted refreshes wait until the test lets them go. Everything else is answered at
/// once.
class SlowLink {
  public:
    SlowLink(InMemoryConnection server, Traffic& traffic) : server_{std::move(server)}, traffic_{&traffic} {}

    Outcome execute(const Command& command, Deadline deadline) { return server_.execute(command, deadline); }

    class Calls {
      public:
        void submit(SlowLink& link, const Command& command, Deadline deadline, std::uint64_t tag) {
            link_ = &link;
            ended_.push_back({tag, link.execute(command, deadline)});
            is_slow_ = is_refresh(command);
            if (!is_slow_) return;
            Traffic& traffic = *link.traffic_;
            const std::lock_guard lock{traffic.mutex};
            traffic.most_under_way = std::max(traffic.most_under_way, ++traffic.under_way);
            traffic.changed.notify_all();
        }
        std::optional<Completion> next(Deadline until) {
            if (ended_.empty() || (is_slow_ && !is_let_go(until))) return std::nullopt;
            std::optional<Completion> first{std::move(ended_.front())};
            ended_.pop_front();
            return first;
        }
        void withdraw(std::optional<std::uint64_t> = std::nullopt) noexcept {}  // everything is sent at once
        void wake() noexcept {
            const std::lock_guard lock{link_->traffic_->mutex};
            woken_ = true;
            link_->traffic_->changed.notify_all();
        }

      private:
        bool is_let_go(Deadline until) {
            Traffic& traffic = *link_->traffic_;
            std::unique_lock lock{traffic.mutex};
            if (until != Deadline::min()) {
                traffic.changed.wait(lock, [&] { return !traffic.held || woken_.exchange(false); });
            }
            if (!traffic.held) --traffic.under_way;
            return !traffic.held;
        }

        SlowLink* link_ = nullptr;
        bool is_slow_ = false;  // a thread submits only refreshes, or none
        std::deque<Completion> ended_;
        std::atomic<bool> woken_ = false;
    };

  private:
    InMemoryConnection server_;
    Traffic* traffic_;
};
static_assert(kunci::SubmittingConnection<SlowLink>);

/// A connection on which a refresh hangs before it is sent, whatever its deadline, until it is let go.
class StuckLink {
  public:
    StuckLink(InMemoryConnection server, Traffic& traffic) : server_{std::move(server)}, traffic_{&traffic} {}

    Outcome execute(const Command& command, Deadline deadline) {
        if (is_refresh(command)) traffic_->pass();
        return server_.execute(command, deadline);
    }

  private:
    InMemoryConnection server_;
    Traffic* traffic_;
};

class RefresherTest : public testing::Test {
  protected:
    using Locks = kunci::DistributedLock<SlowLink>;

    [[nodiscard]] Locks locks(kunci::Observer* observer = nullptr) {
        return Locks{SlowLink{server_.connect(), traffic_}, clock_, {.observer = observer}};
    }
    [[nodiscard]] static std::vector<LockGuard> take(Locks& locks, std::size_t count) {
        std::vector<LockGuard> guards;
        while (guards.size() < count) {
            guards.push_back(locks.lock("k" + std::to_string(guards.size()), {.ttl = 3s}));
        }
        return guards;
    }
    [[nodiscard]] std::size_t refreshes() const {
        const auto all = server_.commands();
        return static_cast<std::size_t>(
            std::ranges::count_if(all, [](const auto& command) { return command[0] == "EVALSHA"; }));
    }
    void await_refreshes(std::size_t count) const {
        while (server_.command_count() < count || refreshes() < count) std::this_thread::yield();
    }

    ManualClock clock_;
    InMemoryServer server_{clock_};
    Traffic traffic_;
};

TEST_F(RefresherTest, keeps_many_locks_alive_on_one_thread) {
    const auto count = kunci::test::share_of_rounds<std::size_t>(1000);
    auto locks = this->locks();
    const auto first = locks.lock("first", {.ttl = 3s});
    ASSERT_TRUE(clock_.await_sleepers(2));
    const auto threads = kunci::test::threads_of_this_process();
    const auto guards = take(locks, count);
    for (std::size_t i = 1; i <= 12; ++i) {  // four times the TTL
        ASSERT_TRUE(clock_.await_sleepers(2));
        clock_.advance(1s);
        await_refreshes(i * (count + 1));
    }
    EXPECT_TRUE(std::ranges::all_of(guards, &LockGuard::held));
    EXPECT_EQ(kunci::test::threads_of_this_process(), threads);
}

TEST_F(RefresherTest, sends_together_what_is_due_together_but_no_more_than_can_be_answered_in_time) {
    auto locks = this->locks();
    const auto guards = take(locks, 1000);
    ASSERT_TRUE(clock_.await_sleepers(2));
    traffic_.hold();
    clock_.advance(1s);
    ASSERT_TRUE(traffic_.await_under_way(512));
    traffic_.let_go();
    await_refreshes(1000);
    EXPECT_EQ(traffic_.most(), 512U);
}

TEST_F(RefresherTest, sends_nothing_for_a_lock_whose_release_has_returned) {
    auto locks = this->locks();
    auto slow = locks.lock("slow", {.ttl = 3s});
    auto other = locks.lock("other", {.ttl = 3s});
    ASSERT_TRUE(clock_.await_sleepers(2));
    traffic_.hold();
    clock_.advance(1s);
    ASSERT_TRUE(traffic_.await_under_way(2));
    std::atomic<bool> released = false;
    std::jthread releasing{[&] {
        EXPECT_TRUE(slow.release());
        released = true;
    }};
    while (slow.held()) std::this_thread::yield();
    std::this_thread::yield();
    EXPECT_FALSE(released) << "its refresh has no answer yet";
    traffic_.let_go();
    releasing.join();
    server_.clear_commands();
    ASSERT_TRUE(clock_.await_sleepers(2));
    clock_.advance(1s);
    await_refreshes(1);
    for (const auto& command : server_.commands()) EXPECT_EQ(command.at(3), "lock:other");
}

TEST_F(RefresherTest, lets_no_release_overtake_a_refresh_that_hangs_before_it_is_sent) {
    kunci::DistributedLock locks{StuckLink{server_.connect(), traffic_}, clock_};
    auto guard = locks.lock("k", {.ttl = 3s});
    ASSERT_TRUE(clock_.await_sleepers(2));
    traffic_.hold();
    clock_.advance(1s);
    ASSERT_TRUE(traffic_.await_under_way(1));
    std::atomic<pid_t> thread = 0;
    std::size_t sent_at_return = 0;
    std::jthread releasing{[&] {
        thread = ::gettid();
        EXPECT_TRUE(guard.release());
        sent_at_return = server_.command_count();
        traffic_.pass();  // sleeps() can throw if the thread ends while it looks
    }};
    // A release that does not wait for the refresh has returned by then.
    while (thread == 0 || !kunci::test::sleeps(thread)) std::this_thread::yield();
    traffic_.let_go();
    releasing.join();
    const auto is_the_refresh = [](const auto& each) {
        return each.at(1) == kunci::detail::scripts::refresh.sha1;
    };
    while (std::ranges::none_of(server_.commands(), is_the_refresh)) std::this_thread::yield();
    EXPECT_EQ(server_.command_count(), sent_at_return) << "a command was sent after release() had returned";
}

TEST_F(RefresherTest, delays_no_loss_by_a_refresh_that_hangs_beyond_its_deadline) {
    kunci::test::RecordingObserver observer;
    kunci::DistributedLock locks{StuckLink{server_.connect(), traffic_}, clock_, {.observer = &observer}};
    const auto guard = locks.lock("k", {.ttl = 3s});
    const std::stop_token lost = guard.stop_token();
    ASSERT_TRUE(clock_.await_sleepers(2));
    traffic_.hold();
    clock_.advance(1s);
    ASSERT_TRUE(traffic_.await_under_way(1));
    clock_.advance_to(guard.valid_until());
    // Without a call of held(), which would notice the loss by itself.
    EXPECT_TRUE(observer.await(Event::Kind::lost)) << "the loss is not told while the refresh hangs";
    EXPECT_TRUE(lost.stop_requested());
    traffic_.let_go();
}

/// Counts how often somebody goes to sleep.
class SleepsCounted final : public kunci::Clock {
  public:
    [[nodiscard]] TimePoint now() const noexcept override { return clock_.now(); }
    void sleep_until(kunci::Wakeup& wakeup, TimePoint until) override {
        ++sleeps;
        clock_.sleep_until(wakeup, until);
    }
    std::atomic<int> sleeps = 0;

  private:
    ManualClock clock_;
};

TEST(Refresher, is_not_woken_by_locks_that_come_and_go) {
    SleepsCounted clock;
    const InMemoryServer server{clock};
    kunci::DistributedLock locks{server.connect(), clock};
    for (int i = 0; i < 1000; ++i) static_cast<void>(locks.lock("k", {.ttl = 3s}));
    // One that is due before all others does wake it: of so many, some eight.
    EXPECT_LE(clock.sleeps, 40);
}

/// Takes as long as the test likes.
class SlowObserver final : public kunci::Observer {
  public:
    void on_event(const Event& event) override {
        if (event.kind != Event::Kind::refreshed) return;
        ++told;
        hold.wait(true);
    }
    std::atomic<bool> hold = true;
    std::atomic<int> told = 0;
};

TEST_F(RefresherTest, is_delayed_by_no_observer) {
    SlowObserver observer;
    auto locks = this->locks(&observer);
    const auto guards = take(locks, 10);
    for (std::size_t i = 1; i <= 12; ++i) {
        ASSERT_TRUE(clock_.await_sleepers(2));
        clock_.advance(1s);
        await_refreshes(10 * i);
        while (observer.told == 0)
            std::this_thread::yield();  // of the first refresh, and is held up from then on
    }
    EXPECT_TRUE(std::ranges::all_of(guards, &LockGuard::held));
    EXPECT_EQ(observer.told, 1);
    observer.hold = false;
    observer.hold.notify_all();
    while (observer.told < 11) std::this_thread::yield();  // of each the last
}

/// The observer is busy with one lock when it is told of another, which is being released at that moment.
TEST_F(RefresherTest, lets_an_observer_release_what_somebody_releases) {
    class Releasing final : public kunci::Observer {
      public:
        void on_event(const Event& event) override {
            if (event.kind != Event::Kind::refreshed) return;
            ++told;
            hold.wait(true);
            std::error_code ignored;
            for (LockGuard* each : guards) static_cast<void>(each->release(ignored));
        }
        std::vector<LockGuard*> guards;
        std::atomic<bool> hold = true;
        std::atomic<int> told = 0;
    };
    Releasing observer;
    auto locks = this->locks(&observer);
    auto guards = take(locks, 2);
    observer.guards = {guards.data(), &guards[1]};
    ASSERT_TRUE(clock_.await_sleepers(2));
    clock_.advance(1s);
    await_refreshes(2);
    while (observer.told == 0) std::this_thread::yield();
    std::jthread releasing{[&] {
        for (LockGuard& each : guards) static_cast<void>(each.release());
    }};
    observer.hold = false;
    observer.hold.notify_all();
    releasing.join();
    EXPECT_FALSE(guards[0].held() || guards[1].held());
}

TEST_F(RefresherTest, lets_the_lock_object_go_though_there_is_always_something_to_tell) {
    SlowObserver observer;
    std::optional<Locks> locks{this->locks(&observer)};
    const auto guards = take(*locks, 10);
    ASSERT_TRUE(clock_.await_sleepers(2));
    clock_.advance(1s);
    await_refreshes(10);
    while (observer.told == 0) std::this_thread::yield();
    std::jthread destroying{[&] { locks.reset(); }};
    observer.hold = false;
    observer.hold.notify_all();
    destroying.join();
    while (observer.told < 10)
        std::this_thread::yield();  // the guards live on, and so does what belongs to them
}

TEST(Refresher, uses_nothing_of_a_client_that_is_gone) {
    Traffic traffic;
    {
        ManualClock clock;
        const InMemoryServer server{clock};
        kunci::DistributedLock locks{SlowLink{server.connect(), traffic}, clock};
        std::optional guard{locks.lock("k", {.ttl = 3s})};
        std::atomic<bool> given_up = false;
        const std::stop_callback give_up{guard->stop_token(), [&] {
                                             guard.reset();
                                             given_up = true;
                                         }};
        ASSERT_TRUE(clock.await_sleepers(2));
        traffic.hold();
        clock.advance(1s);
        ASSERT_TRUE(traffic.await_under_way(1));
        clock.advance(3s);
        while (!given_up) std::this_thread::yield();
    }
    traffic.let_go();
}

TEST_F(RefresherTest, belongs_to_a_guard_that_wants_its_own) {
    auto locks = this->locks();
    const auto shared = locks.lock("shared", {.ttl = 3s});
    ASSERT_TRUE(clock_.await_sleepers(2));
    const auto threads = kunci::test::threads_of_this_process();
    {
        const auto guard = locks.lock("own", {.ttl = 3s, .own_refresher = true});
        EXPECT_EQ(kunci::test::threads_of_this_process(), threads + 1);
        for (std::size_t i = 1; i <= 6; ++i) {
            ASSERT_TRUE(clock_.await_sleepers(3));
            clock_.advance(1s);
            await_refreshes(2 * i);
        }
        EXPECT_TRUE(guard.held());
    }
    // The kernel lists a thread for a moment after it was joined.
    EXPECT_TRUE(
        kunci::test::poll_until([&] { return kunci::test::threads_of_this_process() == threads; }, 10s));
}

// Its commands go one after the other, so each lock would wait for all others.
TEST_F(RefresherTest, is_not_shared_where_the_connection_can_only_execute) {
    kunci::testing::FaultPlan faults{clock_};
    kunci::DistributedLock locks{kunci::testing::FaultyConnection{server_.connect(), faults}, clock_};
    const auto first = locks.lock("first", {.ttl = 3s});
    ASSERT_TRUE(clock_.await_sleepers(2));
    const auto second = locks.lock("second", {.ttl = 3s});
    EXPECT_TRUE(clock_.await_sleepers(3));
}

}  // namespace
