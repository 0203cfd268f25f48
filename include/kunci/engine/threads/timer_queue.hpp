#pragma once

#include <kunci/detail/this_thread.hpp>
#include <kunci/engine/protocol/timers.hpp>
#include <kunci/engine/tasks/condition.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace kunci::detail::threads {

/// Shares `protocol::Timers` between the thread that polls the items and the threads that add and cancel
/// them. See that class for the functions. Thread-safe, except for the functions reserved for the poller.
template <typename Item>
class TimerQueue {
  public:
    [[nodiscard]] bool add(std::shared_ptr<Item> item, TimePoint at) {
        const std::lock_guard lock{mutex_};
        return timers_.add(std::move(item), at);
    }
    [[nodiscard]] bool bring_forward(const Item& item) {
        const std::lock_guard lock{mutex_};
        return timers_.bring_forward(item);
    }
    void bring_all_forward() {
        const std::lock_guard lock{mutex_};
        timers_.bring_all_forward();
    }

    /// `matches` is called with the mutex held.
    template <typename Predicate>
    [[nodiscard]] bool has_any(Predicate matches) {
        const std::lock_guard lock{mutex_};
        return timers_.has_any(matches);
    }

    /// Removes `item`. No new poll of it begins. Does not wait for a poll in progress.
    void cancel(const Item& item) {
        std::shared_ptr<Item> owner;  // may be the last owner, so it is destroyed after the unlock
        const std::lock_guard lock{mutex_};
        owner = timers_.remove(item);
    }
    /// Like `cancel`, but also waits for a poll of `item` in progress, unless called from that poll.
    /// REQUIRES: the caller holds no mutex that a poll may need.
    void cancel_and_wait(const Item& item) {
        std::shared_ptr<Item> owner;  // as above
        std::unique_lock lock{mutex_};
        owner = timers_.remove(item);
        poll_ended_.wait(lock, [&] { return polled_ != &item || is_poller(); });
    }
    /// Waits until no poll is in progress. Returns at once if called from a poll.
    void await_poll() {
        std::unique_lock lock{mutex_};
        poll_ended_.wait(lock, [this] { return polled_ == nullptr || is_poller(); });
    }

    // ---- for the poller only: one poll at a time --------------------------------------------------------

    void spread_from(TimePoint now) {
        const std::lock_guard lock{mutex_};
        timers_.spread_from(now);
    }

    [[nodiscard]] std::shared_ptr<Item> begin_poll(TimePoint now) {
        const std::lock_guard lock{mutex_};
        std::shared_ptr<Item> item = timers_.begin_poll(now);
        if (item) note_poll(*item);
        return item;
    }
    /// Begins a poll of `item`, which need not be due or in the queue.
    void begin_poll_of(const Item& item) {
        const std::lock_guard lock{mutex_};
        note_poll(item);
    }

    void end_poll(std::shared_ptr<Item> item, std::optional<TimePoint> next) {
        std::unique_lock lock{mutex_};
        std::shared_ptr<Item> owner = timers_.end_poll(*item, next);
        lock.unlock();
        owner = nullptr;  // these may be the last two owners: drop them before waiters are notified
        item = nullptr;
        lock.lock();
        polled_ = nullptr;
        poll_ended_.notify_all();
    }

    [[nodiscard]] TimePoint begin_sleep(TimePoint now) {
        const std::lock_guard lock{mutex_};
        return timers_.begin_sleep(now);
    }

  private:
    [[nodiscard]] bool is_poller() const { return poller_ == this_thread(); }

    void note_poll(const Item& item) {
        polled_ = &item;
        poller_ = this_thread();
    }

    std::mutex mutex_;
    protocol::Timers<Item> timers_;  // guarded by mutex_, as are the next two
    const Item* polled_ = nullptr;
    ThreadId poller_ = 0;  // the thread of the current or last poll
    tasks::Condition poll_ended_;
};

}  // namespace kunci::detail::threads
