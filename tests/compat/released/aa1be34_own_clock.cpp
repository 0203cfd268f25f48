// A clock of the user's own that overrides only `now` and `sleep_until`, and sleeps in `Wakeup::wait()`.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <atomic>
#include <cassert>
#include <chrono>
#include <future>
#include <mutex>
#include <set>

using namespace std::chrono_literals;

namespace {

/// Stands still between two calls of `step`, which wakes every sleeper.
class SteppedClock final : public kunci::Clock {
  public:
    [[nodiscard]] kunci::TimePoint now() const noexcept override { return now_; }

    void sleep_until(kunci::Wakeup& wakeup, kunci::TimePoint until) override {
        std::unique_lock lock{mutex_};
        if (now() >= until) return;
        sleepers_.insert(&wakeup);
        lock.unlock();
        wakeup.wait();
        lock.lock();
        sleepers_.erase(&wakeup);
    }

    void step(kunci::Duration by) {
        const std::lock_guard lock{mutex_};
        now_ = now() + by;
        for (kunci::Wakeup* sleeper : sleepers_) sleeper->signal();
    }

  private:
    std::mutex mutex_;
    std::atomic<kunci::TimePoint> now_{kunci::TimePoint{1000h}};
    std::set<kunci::Wakeup*> sleepers_;  // guarded by mutex_
};

class FirstRefresh final : public kunci::Observer {
  public:
    std::promise<void> seen;

  private:
    void on_event(const kunci::Event& event) override {
        if (event.kind == kunci::Event::Kind::refreshed) std::call_once(once_, [this] { seen.set_value(); });
    }

    std::once_flag once_;
};

}  // namespace

int main() {
    kunci::Wakeup wakeup;
    wakeup.signal();
    wakeup.wait();
    assert(!wakeup.wait_for(0s));  // a signal that stayed would make the clock above spin

    SteppedClock clock;
    FirstRefresh refresh;
    const auto refreshed = refresh.seen.get_future();
    kunci::DistributedLock locks{
        kunci::testing::InMemoryServer{clock}.connect(), clock, {.observer = &refresh}};
    const auto guard = locks.lock("report", {.ttl = 30s});
    clock.step(20s);
    assert(refreshed.wait_for(60s) == std::future_status::ready);
    clock.step(20s);
    assert(guard.held());
    return 0;
}
