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
    using Place = std::uint32_t;  // small, since there are as many entries as locks are held
    static constexpr Place nowhere = static_cast<Place>(-1);

  public:
    class Entry {
        friend TimerQueue;
        Place place_ = nowhere;  // in the heap; guarded by the agenda's mutex
    };

    /// Has `item` looked at from `at` on. Returns whether the thread has to be woken for that.
    [[nodiscard]] bool add(std::shared_ptr<Item> item, TimePoint at) {
        const std::lock_guard lock{mutex_};
        heap_.push_back({at, std::move(item)});
        settle(heap_.size() - 1);
        if (at >= sleeps_until_) return false;
        sleeps_until_ = alarm_ = at;
        return true;
    }

    /// Has `item` looked at as soon as possible, and once more if it is being looked at; does nothing if it is not there.
    /// Returns whether the thread has to be woken for that.
    [[nodiscard]] bool bring_forward(const Item& item) {
        const std::lock_guard lock{mutex_};
        if (place_of(item) == nowhere) return false;
        move(place_of(item), (TimePoint::min)());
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
        for (std::size_t place = 0; place < heap_.size(); ++place) {
            heap_[place].at =
                (std::min)(heap_[place].at, now + pause * static_cast<Duration::rep>(place / batch));
        }
    }

    /// Whether `is_so(item)` for some item. It is called with the mutex held.
    template <typename Predicate>
    [[nodiscard]] bool has_any(Predicate is_so) {
        const std::lock_guard lock{mutex_};
        for (const Due& each : heap_) {
            if (is_so(*each.item)) return true;
        }
        return false;
    }

    /// No look at `item` begins after this; one that is under way is not waited for.
    void let_go(const Item& item) {
        std::shared_ptr<Item> owner;  // perhaps the last: it is released when the mutex is free
        const std::lock_guard lock{mutex_};
        owner = remove(item);
    }
    /// The same, but returns when no look at it is under way, unless called from it. Not with anything held that a look may want.
    void forget(const Item& item) {
        std::shared_ptr<Item> owner;  // as above
        std::unique_lock lock{mutex_};
        owner = remove(item);
        look_ended_.wait(lock, [&] { return looked_at_ != &item || is_looking(); });
    }
    /// Returns when no look is under way, unless called from one.
    void await_look() {
        std::unique_lock lock{mutex_};
        look_ended_.wait(lock, [this] { return looked_at_ == nullptr || is_looking(); });
    }

    // ---- for the thread that looks: one look at a time --------------------------------------------------

    /// The item that is due first, if any is at `now`; then its look has begun.
    [[nodiscard]] std::shared_ptr<Item> begin_look(TimePoint now) {
        const std::lock_guard lock{mutex_};
        sleeps_until_ = (TimePoint::min)();
        if (heap_.empty() || heap_.front().at > now) return nullptr;
        std::shared_ptr<Item> item = heap_.front().item;
        note_look(*item);
        move(0, (TimePoint::max)());
        return item;
    }
    /// The same for one that may not be due, nor here any more.
    void begin_look_at(const Item& item) {
        const std::lock_guard lock{mutex_};
        note_look(item);
    }

    /// Ends it. `next`: when to look again; nothing if there is no need.
    void end_look(std::shared_ptr<Item> item, std::optional<TimePoint> next) {
        std::shared_ptr<Item> owner;
        {
            const std::lock_guard lock{mutex_};
            if (next) {
                look_again(*item, *next);
            } else {
                owner = remove(*item);
            }
        }
        owner = nullptr;  // perhaps the last two: before anybody is told that the look is over
        item = nullptr;
        const std::lock_guard lock{mutex_};
        looked_at_ = nullptr;
        look_ended_.notify_all();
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

    [[nodiscard]] static Place& place_of(Item& item) { return static_cast<Entry&>(item).place_; }
    [[nodiscard]] static Place place_of(const Item& item) { return static_cast<const Entry&>(item).place_; }
    [[nodiscard]] bool is_looking() const { return looker_ == kunci::detail::this_thread(); }

    // ---- with the mutex held: a binary heap, the earliest first ------------------------------------------

    void note_look(const Item& item) {
        looked_at_ = &item;
        looker_ = kunci::detail::this_thread();
    }

    void look_again(const Item& item, TimePoint at) {
        const std::size_t place = place_of(item);
        if (place != nowhere && heap_[place].at != (TimePoint::min)()) move(place, at);
    }

    void move(std::size_t place, TimePoint at) {
        heap_[place].at = at;
        settle(place);
    }

    [[nodiscard]] std::shared_ptr<Item> remove(const Item& item) {
        const std::size_t place = place_of(item);
        if (place == nowhere) return nullptr;
        std::swap(heap_[place], heap_.back());
        std::shared_ptr<Item> removed = std::move(heap_.back().item);
        heap_.pop_back();
        place_of(*removed) = nowhere;
        if (place < heap_.size()) settle(place);
        return removed;
    }

    /// Moves what stands at `place` to where it belongs.
    void settle(std::size_t place) {
        while (place != 0 && heap_[place].at < heap_[(place - 1) / 2].at) {
            exchange(place, (place - 1) / 2);
            place = (place - 1) / 2;
        }
        while (true) {
            std::size_t first = place;
            for (std::size_t child = 2 * place + 1; child <= 2 * place + 2 && child < heap_.size(); ++child) {
                if (heap_[child].at < heap_[first].at) first = child;
            }
            if (first == place) break;
            exchange(place, first);
            place = first;
        }
        place_of(*heap_[place].item) = static_cast<Place>(place);
    }

    void exchange(std::size_t place, std::size_t other) {
        std::swap(heap_[place], heap_[other]);
        place_of(*heap_[place].item) = static_cast<Place>(place);
    }

    std::mutex mutex_;
    std::vector<Due> heap_;
    TimePoint sleeps_until_ = (TimePoint::min)();  // min: awake, will look what is due
    TimePoint alarm_ = (TimePoint::min)();         // when it wakes or has woken, if nobody wakes it before
    const Item* looked_at_ = nullptr;
    kunci::detail::ThreadId looker_ = 0;  // whose look is the current one, or was the last
    Condition look_ended_;
};

}  // namespace kunci::driver
