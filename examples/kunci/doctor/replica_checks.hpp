#pragma once

// The checks of `kunci doctor` on how well the replicas protect locks in a failover.

#include <kunci/detail/whole_number.hpp>

#include "../answers.hpp"
#include "examined_server.hpp"
#include "findings.hpp"
#include "info_checks.hpp"

#include <algorithm>
#include <cstddef>
#include <format>
#include <optional>
#include <string>

namespace kunci::command {

/// Counts the replicas that can acknowledge a write. One that is still loading its data cannot.
[[nodiscard]] inline std::size_t replicas_online(const Info& info) {
    const auto is_online = [](const std::string& line) { return line.contains("state=online"); };
    return static_cast<std::size_t>(std::ranges::count_if(info.numbered("slave"), is_online));
}

/// A failover uses up one replica. With a single one, a setting that needs a replica would then stop all locks.
[[nodiscard]] inline std::string with_spare_replica(const Info& info, const std::string& advice) {
    return replicas_online(info) >= 2 ? advice
                                      : "leave it so until there are two replicas, and then " + advice;
}

/// `wanted`: the value of --acknowledged-by.
[[nodiscard]] inline Finding check_acknowledgement(const Info& info, std::size_t wanted) {
    const char* const check = "acknowledged";
    if (wanted == 0) {
        return {Grade::warn, check, "by no replica: a failover may lose the latest locks",
                with_spare_replica(info, "use --acknowledged-by 1 (acknowledged_by) to make that rare")};
    }
    if (info["connected_slaves"].empty()) return {Grade::warn, check, "the replicas are not known"};
    const std::size_t online = replicas_online(info);
    const std::string found = std::format("by {}, with {} online", counted(wanted, "replica"), online);
    if (online > wanted) return {Grade::ok, check, found};
    if (online == wanted) {
        return {Grade::warn, check, found + ": after a failover, or with one down, no lock is granted",
                "add a replica, or lower --acknowledged-by"};
    }
    return {Grade::bad, check, found + ": no lock is granted, and held locks expire",
            std::format("bring the replicas back, or use --acknowledged-by {} until then", online)};
}

[[nodiscard]] inline Finding check_lone_master(ExaminedServer& examined, const Info& info) {
    const char* const check = "min-replicas";
    if (!info.has_min_replicas()) {
        return {Grade::warn, check, "not set: a master that its replicas have left still accepts writes",
                with_spare_replica(info,
                                   "set min-replicas-to-write 1 and min-replicas-max-lag 1 "
                                   "on the master and on each replica")};
    }
    const std::optional<std::size_t> wanted =
        detail::whole_number<std::size_t>(examined.setting("min-replicas-to-write"));
    // The server counts only the replicas within min-replicas-max-lag. One that has stalled is still online.
    const auto in_sync = number_or_zero<std::size_t>(info["min_slaves_good_slaves"]);
    const std::string found = "set to " + (wanted ? std::to_string(*wanted) : "an unknown number") +
                              ", with " + counted(in_sync, "replica") + " in sync";
    const std::size_t at_least = wanted.value_or(1);
    if (in_sync > at_least) {
        if (wanted) return {Grade::ok, check, found};
        return {Grade::warn, check, found, advice_on_unknown_setting("below " + std::to_string(in_sync))};
    }
    const std::string when = in_sync == at_least ? "after a failover, or with one down, " : "";
    return {Grade::warn, check, found + ": " + when + "no lock is granted",
            std::format("keep more replicas in sync than it asks for, or set min-replicas-to-write {} "
                        "on the master and on each replica",
                        in_sync == 0 ? 0 : in_sync - 1)};
}

}  // namespace kunci::command
