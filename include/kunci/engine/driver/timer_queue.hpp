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

/// What one thread has to look at, each item at its time. Others add items, bring them forward and take them out; it allocates
/// only when there are more of them than ever before. Thread-safe, except for what is for that one thread.
///
/// `Item` derives from `TimerQueue<Item>::Entry`, and is in one agenda of its kind at a time.
template <typename Item>
class TimerQueue {
    using Index = std::uint32_t;  // small, since there are as many entries as locks are held
    static constexpr Index no_index = static_cast<Index>(-1);

  public:
    class Entry {
        friend TimerQueue;
        Index index_ = no_index;  // in the heap; guarded by the agenda's mutex
    };

    /// Has `item` looked at from `at` on. Returns whether the thread has to be woken for that.
    [[nodiscard]] bool add(std::shared_ptr<Item> item, TimePoint at) {
        const std::lock_guard lock{mutex_};
        heap_.push_back({at, std::move(item)});
        sift(heap_.size() - 1);
        if (at >= sleeps_until_) return false;
        sleeps_until_ = alarm_ = at;
        return true;
    }

    /// Has `item` looked at as soon as possible, and once more if it is being looked at; does nothing if it is not there.
    /// Returns whether the thread has to be woken for that.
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

    /// Has all items looked at soon: `batch` of them now, and as many more after each `pause`. For the thread that looks.
    void spread_from(TimePoint now, std::size_t batch, Duration pause) {
        const std::lock_guard lock{mutex_};
        // The bound grows with the place, so no parent in the heap becomes later than its children.
        for (std::size_t index = 0; index < heap_.size(); ++index) {
            heap_[index].at =
                (std::min)(heap_[index].at, now + pause * static_cast<Duration::rep>(index / batch));
        }
    }

    /// Whether `is_so(item)` for some item. It is called with the mutex held.
    template <typename Predicate>
    [[nodiscard]] bool has_any(Predicate matches) {
        const std::lock_guard lock{mutex_};
        for (const Due& each : heap_) {
            if (matches(*each.item)) return true;
        }
        return false;
    }

    /// No look at `item` begins after this; one that is under way is not waited for.
    void cancel(const Item& item) {
        std::shared_ptr<Item> owner;  // perhaps the last: it is released when the mutex is free
        const std::lock_guard lock{mutex_};
        owner = remove(item);
    }
    /// The same, but returns when no look at it is under way, unless called from it. Not with anything held that a look may want.
    void cancel_and_wait(const Item& item) {
        std::shared_ptr<Item> owner;  // as above
        std::unique_lock lock{mutex_};
        owner = remove(item);
        poll_ended_.wait(lock, [&] { return polled_ != &item || is_poller(); });
    }
    /// Returns when no look is under way, unless called from one.
    void await_poll() {
        std::unique_lock lock{mutex_};
        poll_ended_.wait(lock, [this] { return polled_ == nullptr || is_poller(); });
    }

    // ---- for the thread that looks: one look at a time --------------------------------------------------

    /// The item that is due first, if any is at `now`; then its look has begun.
    [[nodiscard]] std::shared_ptr<Item> begin_poll(TimePoint now) {
        const std::lock_guard lock{mutex_};
        sleeps_until_ = (TimePoint::min)();
        if (heap_.empty() || heap_.front().at > now) return nullptr;
        std::shared_ptr<Item> item = heap_.front().item;
        note_poll(*item);
        move(0, (TimePoint::max)());
        return item;
    }
    /// The same for one that may not be due, nor here any more.
    void begin_poll_of(const Item& item) {
        const std::lock_guard lock{mutex_};
        note_poll(item);
    }

    /// Ends it. `next`: when to look again; nothing if there is no need.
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
        owner = nullptr;  // perhaps the last two: before anybody is told that the look is over
        item = nullptr;
        const std::lock_guard lock{mutex_};
        polled_ = nullptr;
        poll_ended_.notify_all();
    }

    /// Until when the thread may sleep. Who adds something that is due sooner will wake it. So it wakes once in vain for items
    /// that come and go, instead of being woken by each of them.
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

    // ---- with the mutex held: a binary heap, the earliest first ------------------------------------------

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

    /// Moves what stands at `place` to where it belongs.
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
    TimePoint sleeps_until_ = (TimePoint::min)();  // min: awake, will look what is due
    TimePoint alarm_ = (TimePoint::min)();         // when it wakes or has woken, if nobody wakes it before
    const Item* polled_ = nullptr;
    kunci::detail::ThreadId poller_ = 0;  // whose look is the current one, or was the last
    Condition poll_ended_;
};

}  // namespace kunci::driver
