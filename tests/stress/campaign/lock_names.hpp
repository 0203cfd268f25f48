#pragma once

#include "log.hpp"

#include <string>

namespace kunci::campaign {

/// A worker's own locks are numbered in steps of this size.
inline constexpr int own_lock_step = 2 * max_processes;
/// How many contended locks there are in a cluster.
inline constexpr int locks_in_cluster = 9;

/// Returns the contended lock in whose slot `lock` is. In a cluster, all locks share those few slots, so
/// whatever happens to a slot meets many locks.
[[nodiscard]] constexpr int home_of(int lock) {
    return lock < first_own_lock ? lock : (lock - first_own_lock) / own_lock_step % locks_in_cluster;
}

[[nodiscard]] inline std::string name_of_lock(int lock) {
    return "campaign-" + std::to_string(lock);
}

/// Returns the Redis key of a contended lock.
[[nodiscard]] inline std::string key_of_home(int home) {
    return "lock:" + name_of_lock(home);
}

[[nodiscard]] inline std::string name_in_cluster(int lock) {
    if (lock < first_own_lock) return name_of_lock(lock);
    return '{' + key_of_home(home_of(lock)) + "}-" + std::to_string(lock);
}

}  // namespace kunci::campaign
