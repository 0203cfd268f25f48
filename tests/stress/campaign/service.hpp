#pragma once

#include "cast.hpp"
#include "history.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

// The rule that each of the unequal clients is served, however it asks.
namespace kunci::campaign {

/// A guest that does not queue competes for one gap a second, and can miss it by chance. The limit allows for
/// ten. Over the slow link, it takes several round trips just to join the queue.
[[nodiscard]] inline std::chrono::nanoseconds longest_wait_of(ClientKind client_kind) {
    return std::chrono::seconds{10} + (client_kind == ClientKind::slow_link ? 8 : 0) * slow_round_trip;
}

inline void check_service(const History& history, std::vector<Violation>& violations) {
    for (const Wait& each : history.waits) {
        const Part& part = part_of(each.process);
        const std::int64_t limit = longest_wait_of(part.client_kind).count();
        const std::int64_t waited = each.to - each.from;
        if (waited <= limit || waited - held_up(history, each.process, each.from, each.to) <= limit) continue;
        violations.push_back({"each is served", "process " + std::to_string(each.process) + " (" +
                                                    std::string{part.name} + ") did not get lock " +
                                                    std::to_string(each.lock) + " for " + in_ms(waited)});
    }
}

/// How one process has fared with one lock, or how one kind of lock has.
struct Service {
    void add(const Wait& wait) {
        if (wait.served) ++turns;
        longest_wait = std::max(longest_wait, wait.to - wait.from);
    }

    std::size_t turns = 0;
    std::int64_t longest_wait = 0;
};

[[nodiscard]] inline Service service_of(const History& history, int process, int lock) {
    Service service;
    for (const Wait& each : history.waits) {
        if (each.process == process && each.lock == lock) service.add(each);
    }
    return service;
}

[[nodiscard]] inline Service service_of(const History& history, Kind kind) {
    Service service;
    for (const Wait& each : history.waits) {
        if (each.kind == kind) service.add(each);
    }
    return service;
}

/// A short run on a slow machine cannot break the limit. So it proves nothing unless each has had some turns.
[[nodiscard]] inline std::vector<std::string> untested_in_service(const History& history) {
    std::vector<std::string> untested;
    for (int process = 0; process < static_cast<int>(cast.size()); ++process) {
        const Part& part = part_of(process);
        std::size_t fewest = part.client_kind == ClientKind::slow_link ? 1 : 4;
        // The gaps alone would give it a tenth of a regular's turns.
        if (part.client_kind == ClientKind::waits_plainly)
            fewest = std::max(fewest, service_of(history, 0, part.lock).turns / 4);
        const std::size_t turns = service_of(history, process, part.lock).turns;
        if (turns < fewest)
            untested.push_back(std::string{part.name} + ": only " + std::to_string(turns) + " turns");
    }
    return untested;
}

}  // namespace kunci::campaign
