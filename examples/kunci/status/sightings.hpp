#pragma once

#include "../durations.hpp"
#include "../lock_state.hpp"

#include <map>
#include <span>
#include <string>
#include <utility>

namespace kunci::command {

/// Remembers since when `status --watch` has seen each tenure. Redis does not store when a guard has got its lock, and
/// its label does not tell one long tenure from many short ones of the same process.
class Sightings {
  public:
    /// Call it for each update. Sets `watched_since` of those `locks` that the last update has shown with the same tenure.
    void note(std::span<LockState> locks, Moment now) {
        FirstSeen current;
        for (LockState& lock : locks) {
            if (lock.state != State::held || lock.is_shared() || lock.tenure.empty()) continue;
            Tenure tenure{lock.key, lock.tenure};
            if (const auto earlier = first_seen_.find(tenure); earlier != first_seen_.end())
                lock.watched_since = earlier->second;
            current.emplace(std::move(tenure), lock.watched_since.value_or(now));
        }
        first_seen_ = std::move(current);
    }

  private:
    using Tenure = std::pair<std::string, std::string>;  // with the name of its lock
    using FirstSeen = std::map<Tenure, Moment>;

    FirstSeen first_seen_;
};

}  // namespace kunci::command
