#pragma once

#include "history.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <vector>

namespace kunci::campaign {

/// Tenures that hold one lock at one instant.
using Holders = std::vector<const Tenure*>;

/// Calls `on_entry` with each tenure, and with those that held its lock when it entered. A holder believed for certain
/// from its acquire's return to the last time it was told so.
template <typename OnEntry>
void for_each_entry(const History& history, OnEntry on_entry) {
    std::map<int, std::vector<const Tenure*>> of_lock;
    for (const auto& each : history.tenures) {
        if (each.last_held != 0) of_lock[each.lock].push_back(&each);
    }
    for (auto& [lock, tenures] : of_lock) {
        std::ranges::sort(tenures, {}, &Tenure::entered);
        Holders holders;
        for (const Tenure* each : tenures) {
            std::erase_if(holders, [each](const Tenure* one) { return one->last_held < each->entered; });
            on_entry(*each, holders);
            holders.push_back(each);
        }
    }
}

[[nodiscard]] inline std::int64_t lowest_limit(const Tenure& tenure, const Holders& others) {
    std::int64_t lowest = tenure.limit;
    for (const Tenure* each : others) lowest = std::min(lowest, each->limit);
    return lowest;
}

}  // namespace kunci::campaign
