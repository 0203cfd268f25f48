#pragma once

#include <kunci/detail/this_thread.hpp>
#include <kunci/engine/protocol/client/timers.hpp>
#include <kunci/engine/tasks/condition.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

namespace kunci::detail::tasks {

/// The items of a task that polls each at its time. It shares `protocol::Timers`, which describes the functions,
/// between that task and those who add and cancel items. Thread-safe, except for the functions of the poller.
///
/// The first item starts the task. Later ones wake it only if they are due before all others.
template <typename Item>
class TimerQueue {
  public:
    /// `poller` must outlive this.
    explicit TimerQueue(Waker& poller) : poller_{poller} {}

    /// May throw what `Waker::start` throws.
    void add(std::shared_ptr<Item> item, TimePoint at) {
        bool is_first = false;
        {
            const std::lock_guard lock{mutex_};
            if (!is_started_) poller_.start();
            is_started_ = true;
            is_first = timers_.add(std::move(item), at);
        }
        if (is_first) wake();
    }

    void poll_now(const Item& item) {
        std::unique_lock lock{mutex_};
        const bool sleeps = timers_.bring_forward(item);
        lock.unlock();
        if (sleeps) wake();
    }

    /// Makes the poller read the clock again.
    void wake() noexcept { poller_.signal(); }

    /// Ends the task. No poll begins any more.
    void stop() noexcept {
        std::unique_lock lock{mutex_};
        is_stopped_ = true;
        lock.unlock();
        wake();
    }
    [[nodiscard]] bool is_stopped() const {
        const std::lock_guard lock{mutex_};
        return is_stopped_;
    }

    [[nodiscard]] bool empty() const {
        const std::lock_guard lock{mutex_};
        return timers_.empty();
    }

    /// Both call their argument with the mutex held.
    template <typename Predicate>
    [[nodiscard]] bool has_any(Predicate matches, std::size_t most = SIZE_MAX) const {
        const std::lock_guard lock{mutex_};
        return timers_.has_any(matches, most);
    }
    template <typename Use>
    void for_each(Use use) const {
        const std::lock_guard lock{mutex_};
        timers_.for_each(use);
    }

    /// Removes `item`. No new poll of it begins. Does not wait for a poll in progress.
    void cancel(const Item& item) {
        std::shared_ptr<Item> owner;  // may be the last owner, so it is destroyed after the unlock
        const std::lock_guard lock{mutex_};
        owner = timers_.remove(item);
    }

    // ---- for callers that may block; both return at once if called from a poll --------------------------

    /// Like `cancel`, but also waits for a poll of `item` in progress.
    /// REQUIRES: the caller holds no mutex that a poll may need.
    void cancel_and_wait(const Item& item) {
        std::shared_ptr<Item> owner;  // as above
        std::unique_lock lock{mutex_};
        owner = timers_.remove(item);
        poll_ended_.wait(lock, [&] { return polled_ != &item || is_poller(); });
    }
    /// Waits until no poll is in progress.
    void await_poll() {
        std::unique_lock lock{mutex_};
        poll_ended_.wait(lock, [this] { return polled_ == nullptr || is_poller(); });
    }

    // ---- for the poller only: one poll at a time --------------------------------------------------------

    void bring_all_forward() {
        const std::lock_guard lock{mutex_};
        timers_.bring_all_forward();
    }
    void spread_from(TimePoint now) {
        const std::lock_guard lock{mutex_};
        timers_.spread_from(now);
    }

    /// Calls `change(timers)` with the mutex held. It may move items, but not add or remove any.
    template <typename Change>
    void rearrange(Change change) {
        const std::lock_guard lock{mutex_};
        change(timers_);
    }

    [[nodiscard]] std::shared_ptr<Item> begin_poll(TimePoint now) {
        const std::lock_guard lock{mutex_};
        std::shared_ptr<Item> item = is_stopped_ ? nullptr : timers_.begin_poll(now);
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
    [[nodiscard]] bool is_poller() const { return polling_thread_ == this_thread(); }

    void note_poll(const Item& item) {
        polled_ = &item;
        polling_thread_ = this_thread();
    }

    Waker& poller_;
    mutable std::mutex mutex_;  // guards all that follows
    protocol::Timers<Item> timers_;
    const Item* polled_ = nullptr;
    ThreadId polling_thread_ = 0;  // of the current or last poll
    bool is_started_ = false;
    bool is_stopped_ = false;
    Condition poll_ended_;
};

}  // namespace kunci::detail::tasks
