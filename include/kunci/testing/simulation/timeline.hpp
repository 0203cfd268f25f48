#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

namespace kunci::testing::detail {

/// The event queue of a simulation. It runs on true time, which no simulated clock shows. Not thread-safe.
class Timeline {
  public:
    using Action = std::function<void()>;

    /// Returns the true time since the start of the simulation.
    [[nodiscard]] Duration now() const { return now_; }
    /// Returns `now() + span`. Caps `span` at one year, which is longer than any simulation.
    [[nodiscard]] Duration after(TimeSpan span) const {
        return now_ + std::min(span.value(), Duration{std::chrono::hours{24 * 365}});
    }

    /// Schedules `action` for `at`, or for now if `at` has passed. Actions for the same time run in the order
    /// in which they were scheduled.
    void plan(Duration at, Action action) {
        std::size_t place = actions_.size();
        if (free_.empty()) {
            actions_.push_back(std::move(action));
        } else {
            place = free_.back();
            free_.pop_back();
            actions_[place] = std::move(action);
        }
        events_.push_back({std::max(at, now_), ++planned_, place});
        std::ranges::push_heap(events_, is_later);
    }

    /// Advances the time to the next event and runs it. Returns false if there is none.
    bool run_next() {
        if (events_.empty()) return false;
        std::ranges::pop_heap(events_, is_later);
        const Event next = events_.back();
        events_.pop_back();
        now_ = next.at;
        const Action action = std::move(actions_[next.place]);
        free_.push_back(next.place);
        action();
        return true;
    }

  private:
    struct Event {
        Duration at;
        std::uint64_t number;
        std::size_t place;  // index into actions_, so that the heap does not have to move the action
    };
    [[nodiscard]] static bool is_later(const Event& one, const Event& other) {
        return one.at != other.at ? one.at > other.at : one.number > other.number;
    }

    Duration now_{0};
    std::uint64_t planned_ = 0;
    std::vector<Event> events_;  // a heap, earliest first
    std::vector<Action> actions_;
    std::vector<std::size_t> free_;  // unused indices of actions_
};

}  // namespace kunci::testing::detail
