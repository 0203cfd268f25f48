#pragma once

#include <kunci/detail/this_thread.hpp>
#include <kunci/engine/driver/condition.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::driver {

/// A queue of items ordered by the time at which one thread, the poller, must poll them. Other threads add
/// items, bring them forward and cancel them. The queue allocates only when it grows beyond its largest size
/// so far. Thread-safe, except for the functions reserved for the poller.
///
/// `Item` derives from `TimerQueue<Item>::Entry`. An item is in at most one `TimerQueue<Item>` at a time.
template <typename Item>
class TimerQueue {
    using Index = std::uint32_t;  // small, because there is one entry for each held lock
    static constexpr Index no_index = static_cast<Index>(-1);

  public:
    class Entry {
        friend TimerQueue;
        Index index_ = no_index;  // position in the heap; guarded by the queue's mutex
    };

    /// Schedules `item` for `at`. Returns whether the caller must wake the poller.
    [[nodiscard]] bool add(std::shared_ptr<Item> item, TimePoint at) {
        const std::lock_guard lock{mutex_};
        heap_.push_back({at, std::move(item)});
        sift(heap_.size() - 1);
        if (at >= sleeps_until_) return false;
        sleeps_until_ = alarm_ = at;
        return true;
    }

    /// Makes `item` due at once. If it is being polled, it will be polled again. Does nothing if it is not in
    /// the queue. Returns whether the caller must wake the poller.
    [[nodiscard]] bool bring_forward(const Item& item) {
        const std::lock_guard lock{mutex_};
        if (index_of(item) == no_index) return false;
        move(index_of(item), (TimePoint::min)());
        return sleeps_until_ != (TimePoint::min)();
    }
    void bring_all_forward() {
        const std::lock_guard lock{mutex_};
        for (Due& each : heap_) each.at = (TimePoint::min)();
    }

    /// Makes all items due soon: `batch` of them now, and `batch` more after each `pause`. For the poller
    /// only.
    void spread_from(TimePoint now, std::size_t batch, Duration pause) {
        const std::lock_guard lock{mutex_};
        // The limit grows with the index, so no parent in the heap becomes later than its children.
        for (std::size_t index = 0; index < heap_.size(); ++index) {
            heap_[index].at =
                (std::min)(heap_[index].at, now + pause * static_cast<Duration::rep>(index / batch));
        }
    }

    /// Whether `matches(item)` is true for any item. `matches` is called with the mutex held.
    template <typename Predicate>
    [[nodiscard]] bool has_any(Predicate matches) {
        const std::lock_guard lock{mutex_};
        for (const Due& each : heap_) {
            if (matches(*each.item)) return true;
        }
        return false;
    }

    /// Removes `item`. No new poll of it begins. Does not wait for a poll in progress.
    void cancel(const Item& item) {
        std::shared_ptr<Item> owner;  // may be the last owner, so it is destroyed after the unlock
        const std::lock_guard lock{mutex_};
        owner = remove(item);
    }
    /// Like `cancel`, but also waits for a poll of `item` in progress, unless called from that poll.
    /// REQUIRES: the caller holds no mutex that a poll may need.
    void cancel_and_wait(const Item& item) {
        std::shared_ptr<Item> owner;  // as above
        std::unique_lock lock{mutex_};
        owner = remove(item);
        poll_ended_.wait(lock, [&] { return polled_ != &item || is_poller(); });
    }
    /// Waits until no poll is in progress. Returns at once if called from a poll.
    void await_poll() {
        std::unique_lock lock{mutex_};
        poll_ended_.wait(lock, [this] { return polled_ == nullptr || is_poller(); });
    }

    // ---- for the poller only: one poll at a time --------------------------------------------------------

    /// Begins a poll of the earliest item and returns the item. Returns null if no item is due at `now`.
    [[nodiscard]] std::shared_ptr<Item> begin_poll(TimePoint now) {
        const std::lock_guard lock{mutex_};
        sleeps_until_ = (TimePoint::min)();
        if (heap_.empty() || heap_.front().at > now) return nullptr;
        std::shared_ptr<Item> item = heap_.front().item;
        note_poll(*item);
        move(0, (TimePoint::max)());
        return item;
    }
    /// Begins a poll of `item`, which need not be due or in the queue.
    void begin_poll_of(const Item& item) {
        const std::lock_guard lock{mutex_};
        note_poll(item);
    }

    /// Ends the poll. Reschedules `item` for `next`, or removes it if `next` is empty.
    void end_poll(std::shared_ptr<Item> item, std::optional<TimePoint> next) {
        std::shared_ptr<Item> owner;
        {
            const std::lock_guard lock{mutex_};
            if (next) {
                reschedule(*item, *next);
            } else {
                owner = remove(*item);
            }
        }
        owner = nullptr;  // these may be the last two owners: drop them before waiters are notified
        item = nullptr;
        const std::lock_guard lock{mutex_};
        polled_ = nullptr;
        poll_ended_.notify_all();
    }

    /// Returns until when the poller may sleep. A thread that adds an earlier item will wake it. The alarm of
    /// a cancelled item stays set. So short-lived items cause one needless wake-up in all, not one each.
    [[nodiscard]] TimePoint begin_sleep(TimePoint now) {
        const std::lock_guard lock{mutex_};
        const TimePoint due = heap_.empty() ? (TimePoint::max)() : heap_.front().at;
        alarm_ = alarm_ > now ? (std::min)(alarm_, due) : due;
        sleeps_until_ = alarm_;
        return alarm_;
    }

  private:
    struct Due {
        TimePoint at;
        std::shared_ptr<Item> item;
    };

    [[nodiscard]] static Index& index_of(Item& item) { return static_cast<Entry&>(item).index_; }
    [[nodiscard]] static Index index_of(const Item& item) { return static_cast<const Entry&>(item).index_; }
    [[nodiscard]] bool is_poller() const { return poller_ == kunci::detail::this_thread(); }

    // ---- a binary heap, earliest first; the mutex must be held -------------------------------------------

    void note_poll(const Item& item) {
        polled_ = &item;
        poller_ = kunci::detail::this_thread();
    }

    void reschedule(const Item& item, TimePoint at) {
        const std::size_t index = index_of(item);
        if (index != no_index && heap_[index].at != (TimePoint::min)()) move(index, at);
    }

    void move(std::size_t index, TimePoint at) {
        heap_[index].at = at;
        sift(index);
    }

    [[nodiscard]] std::shared_ptr<Item> remove(const Item& item) {
        const std::size_t index = index_of(item);
        if (index == no_index) return nullptr;
        std::swap(heap_[index], heap_.back());
        std::shared_ptr<Item> removed = std::move(heap_.back().item);
        heap_.pop_back();
        index_of(*removed) = no_index;
        if (index < heap_.size()) sift(index);
        return removed;
    }

    /// Moves the element at `index` up or down to its place in the heap.
    void sift(std::size_t index) {
        while (index != 0 && heap_[index].at < heap_[(index - 1) / 2].at) {
            exchange(index, (index - 1) / 2);
            index = (index - 1) / 2;
        }
        while (true) {
            std::size_t first = index;
            for (std::size_t child = 2 * index + 1; child <= 2 * index + 2 && child < heap_.size(); ++child) {
                if (heap_[child].at < heap_[first].at) first = child;
            }
            if (first == index) break;
            exchange(index, first);
            index = first;
        }
        index_of(*heap_[index].item) = static_cast<Index>(index);
    }

    void exchange(std::size_t index, std::size_t other) {
        std::swap(heap_[index], heap_[other]);
        index_of(*heap_[index].item) = static_cast<Index>(index);
    }

    std::mutex mutex_;
    std::vector<Due> heap_;
    TimePoint sleeps_until_ = (TimePoint::min)();  // min: the poller is awake and will see what is due
    TimePoint alarm_ = (TimePoint::min)();         // when the poller wakes, or woke, if left alone
    const Item* polled_ = nullptr;
    kunci::detail::ThreadId poller_ = 0;  // the thread of the current or last poll
    Condition poll_ended_;
};

}  // namespace kunci::driver
