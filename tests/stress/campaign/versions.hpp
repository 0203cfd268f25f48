#pragma once

#include "history.hpp"

#include <algorithm>
#include <cstddef>
#include <map>
#include <set>
#include <vector>

namespace kunci::campaign {

/// How often a lock went from a process of one version straight to a process of the other.
struct Handovers {
    std::size_t to_release = 0;
    std::size_t to_tree = 0;
};

/// `released`: the processes that ran the release. All others ran the tree.
[[nodiscard]] inline Handovers handovers_of(std::vector<Tenure> tenures, const std::set<int>& released) {
    std::ranges::sort(tenures, {}, &Tenure::entered);
    Handovers handovers;
    std::map<int, bool> release_had_it;  // by lock
    for (const Tenure& each : tenures) {
        const bool is_release = released.contains(each.process);
        bool& was_release = release_had_it.try_emplace(each.lock, is_release).first->second;
        if (was_release != is_release) ++(is_release ? handovers.to_release : handovers.to_tree);
        was_release = is_release;
    }
    return handovers;
}

}  // namespace kunci::campaign
