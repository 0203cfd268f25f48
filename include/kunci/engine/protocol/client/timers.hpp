#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// How many items a search may look at if each wait makes one. More would tax a client that holds many locks.
inline constexpr std::size_t items_of_quick_search = 256;

/// Items in the order of the time at which a poller must poll them. Decides when the poller must be woken. It
/// uses no clock or thread, and allocates only when it grows beyond its largest size so far. Not thread-safe.
///
/// `Item` derives from `Timers<Item>::Entry`. An item is in at most one `Timers<Item>` at a time.
template <typename Item>
class Timers {
    using Index = std::uint32_t;  // small, because there is one entry for each held lock
    static constexpr Index no_index = static_cast<Index>(-1);

  public:
    class Entry {
        friend Timers;
        Index index_ = no_index;  // position in the heap
    };

    [[nodiscard]] bool empty() const { return heap_.empty(); }

    /// Schedules `item` for `at`. Returns whether the caller must wake the poller.
    [[nodiscard]] bool add(std::shared_ptr<Item> item, TimePoint at) {
        // It grows slowly, because spare room counts towards the memory of each lock.
        if (heap_.size() == heap_.capacity()) heap_.reserve(heap_.size() + heap_.size() / 8 + 8);
        heap_.push_back({at, std::move(item)});
        sift(heap_.size() - 1);
        if (at >= sleeps_until_) return false;
        sleeps_until_ = alarm_ = at;
        return true;
    }

    /// Removes `item` and returns its owner. Returns null if it is not there.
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

    /// Makes `item` due at once. If it is being polled, it will be polled again. Does nothing if it is not
    /// there. Returns whether the caller must wake the poller.
    [[nodiscard]] bool bring_forward(const Item& item) {
        if (index_of(item) == no_index) return false;
        move(index_of(item), TimePoint::min());
        return sleeps_until_ != TimePoint::min();
    }
    void bring_all_forward() {
        for (Due& each : heap_) each.at = TimePoint::min();
    }

    /// Makes all items due soon, 25 000 a second. The rate is limited because a poll may trigger a refresh,
    /// and refreshes that are due must not queue behind many others. Returns when the last one is due at the latest.
    TimePoint spread_from(TimePoint now) {
        constexpr std::size_t batch = 250;
        constexpr Duration pause = std::chrono::milliseconds{10};
        // The limit grows with the index, so no parent in the heap becomes later than its children.
        for (std::size_t index = 0; index < heap_.size(); ++index) {
            heap_[index].at =
                std::min(heap_[index].at, now + pause * static_cast<Duration::rep>(index / batch));
        }
        return now + pause * static_cast<Duration::rep>(heap_.size() / batch);
    }

    /// `use` must not change this object.
    template <typename Use>
    void for_each(Use use) const {
        for (const Due& each : heap_) use(*each.item);
    }

    /// Like `for_each`, until `use` returns false. Early items tend to come first.
    template <typename Use>
    void for_each_while(Use use) const {
        for (const Due& each : heap_) {
            if (!use(*each.item)) return;
        }
    }

    /// Whether `matches(item)` is true for any item. It looks at no more than `most`. Those tend to be the newest.
    template <typename Predicate>
    [[nodiscard]] bool has_any(Predicate matches, std::size_t most = SIZE_MAX) const {
        return std::ranges::any_of(std::span{heap_}.last(std::min(most, heap_.size())),
                                   [&](const Due& each) { return matches(*each.item); });
    }

    /// Begins a poll of the earliest item and returns the item. Returns null if no item is due at `now`.
    [[nodiscard]] std::shared_ptr<Item> begin_poll(TimePoint now) {
        sleeps_until_ = TimePoint::min();
        if (empty() || heap_.front().at > now) return nullptr;
        std::shared_ptr<Item> item = heap_.front().item;
        move(0, TimePoint::max());
        return item;
    }

    /// Ends a poll. Reschedules `item` for `next`, unless it was removed or brought forward meanwhile. If
    /// `next` is empty, removes `item` and returns its owner.
    std::shared_ptr<Item> end_poll(const Item& item, std::optional<TimePoint> next) {
        if (!next) return remove(item);
        const std::size_t index = index_of(item);
        if (index != no_index && heap_[index].at != TimePoint::min()) move(index, *next);
        return nullptr;
    }

    /// Returns until when the poller may sleep. The alarm of a removed item stays set. So short-lived items
    /// cause one needless wake-up in all, not one each.
    [[nodiscard]] TimePoint begin_sleep(TimePoint now) {
        const TimePoint due = empty() ? TimePoint::max() : heap_.front().at;
        alarm_ = alarm_ > now ? std::min(alarm_, due) : due;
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

    void move(std::size_t index, TimePoint at) {
        heap_[index].at = at;
        sift(index);
    }

    /// Moves the element at `index` up or down to its place in the heap.
    void sift(std::size_t index) {
        Due moved = std::move(heap_[index]);
        while (index != 0 && moved.at < heap_[(index - 1) / children].at) {
            put(index, std::move(heap_[(index - 1) / children]));
            index = (index - 1) / children;
        }
        while (children * index + 1 < heap_.size()) {
            std::size_t first = children * index + 1;
            const std::size_t end = std::min(first + children, heap_.size());
            for (std::size_t child = first + 1; child < end; ++child) {
                if (heap_[child].at < heap_[first].at) first = child;
            }
            if (heap_[first].at >= moved.at) break;
            put(index, std::move(heap_[first]));
            index = first;
        }
        put(index, std::move(moved));
    }

    void put(std::size_t index, Due&& due) {
        index_of(*due.item) = static_cast<Index>(index);
        heap_[index] = std::move(due);
    }

    /// Of each element. Few levels are fast, because each level costs a cache miss in a large heap.
    static constexpr std::size_t children = 4;

    std::vector<Due> heap_;                      // a heap, earliest first
    TimePoint sleeps_until_ = TimePoint::min();  // min: the poller is awake and will see what is due
    TimePoint alarm_ = TimePoint::min();         // when the poller wakes, or woke, if left alone
};

}  // namespace kunci::detail::protocol
