#pragma once

// The checks of `kunci doctor` that need only the server's reply to INFO.
// Redis-compatible servers omit some fields. A missing field is a warning ("not known"), never an error.

#include <kunci/connection/server_info.hpp>

#include "findings.hpp"

#include <array>
#include <cstddef>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::command {

/// A server's reply to INFO.
class Info {
  public:
    Info() = default;
    explicit Info(std::string text) : text_{std::move(text)} {}

    /// Returns the value of a field. Empty if the server does not report it.
    [[nodiscard]] std::string operator[](std::string_view name) const {
        return std::string{info_field(text_, name).value_or("")};
    }

    [[nodiscard]] bool is_sentinel() const { return mode() == "sentinel"; }
    [[nodiscard]] bool is_cluster_node() const {
        return mode() == "cluster" || (*this)["cluster_enabled"] == "1";
    }
    [[nodiscard]] bool is_replica() const { return (*this)["role"] == "slave"; }

  private:
    /// Valkey has renamed the field.
    [[nodiscard]] std::string mode() const { return (*this)["redis_mode"] + (*this)["server_mode"]; }

    std::string text_;
};

/// Reports the server's name and version without judging them. Forks have their own version numbers, so other
/// checks test the features directly.
[[nodiscard]] inline Finding check_version(const Info& info) {
    // These servers also report a redis_version: that of the Redis they imitate.
    constexpr std::array<std::pair<const char*, const char*>, 4> others{{{"Valkey ", "valkey_version"},
                                                                         {"Dragonfly ", "dragonfly_version"},
                                                                         {"Garnet ", "garnet_version"},
                                                                         {"Kvrocks ", "kvrocks_version"}}};
    for (const auto& [name, field] : others) {
        if (!info[field].empty()) return {Grade::ok, "version", name + info[field]};
    }
    if (info["redis_version"].empty()) return {Grade::warn, "version", "not known"};
    return {Grade::ok, "version", info["redis_version"]};
}

/// Returns "HOST:PORT (NAME)" for each master that a sentinel monitors.
[[nodiscard]] inline std::string masters_of_sentinel(const Info& info) {
    std::string masters;
    for (int i = 0;; ++i) {
        // "name=mymaster,status=ok,address=10.0.0.7:6379,slaves=2,sentinels=3"
        const std::string line = info["master" + std::to_string(i)];
        if (line.empty()) return masters;
        const auto value_of = [&line](std::string_view label) {
            const std::size_t at = line.find(label);
            if (at == std::string::npos) return std::string{"?"};
            return line.substr(at + label.size(), line.find(',', at) - at - label.size());
        };
        masters += (i == 0 ? "" : " or ") + value_of("address=") + " (" + value_of("name=") + ')';
    }
}

[[nodiscard]] inline Finding check_role(const Info& info) {
    if (info.is_sentinel()) {
        const std::string masters = masters_of_sentinel(info);
        return {Grade::bad, "role", "a sentinel, which keeps no locks",
                "point the URL at the master" + (masters.empty() ? "" : ", now " + masters)};
    }
    if (info.is_replica()) {
        return {Grade::bad, "role", "a replica, which grants no locks",
                "point the URL at its master, " + info["master_host"] + ':' + info["master_port"]};
    }
    if (info["role"] == "active-replica") {  // of KeyDB
        return {Grade::bad, "role",
                "an active replica: it and its peer can grant the same lock at the same time",
                "set active-replica no, and point the URL at the master"};
    }
    if (info["role"].empty()) return {Grade::warn, "role", "not known", "see that it is the only master"};
    const std::string replicas = info["connected_slaves"];
    if (replicas == "0") return {Grade::ok, "role", "master without replicas"};
    const std::string which = replicas.empty() ? "master, replicas not known" : "master with replicas";
    return {Grade::warn, "role", which + ": a failover loses the locks that they have not seen yet",
            "check fencing tokens, or use several independent servers"};
}

/// Whether this version of Redis lets a script write although `min-replicas-to-write` is not met.
[[nodiscard]] inline bool lets_scripts_bypass_min_replicas(const std::string& redis_version) {
    using Version = std::array<int, 3>;
    Version version{};
    char dot = 0;
    if (!(std::istringstream{redis_version} >> version[0] >> dot >> version[1] >> dot >> version[2]))
        return false;
    return version < Version{6, 0, 17} || (version >= Version{6, 2, 0} && version < Version{6, 2, 7});
}

/// Decides by the version number, because a direct test would need the replicas to be down.
[[nodiscard]] inline std::optional<Finding> check_min_replicas(const Info& info) {
    const bool is_set = !info["min_slaves_good_slaves"].empty();  // INFO omits the field otherwise
    if (!is_set || !lets_scripts_bypass_min_replicas(info["redis_version"])) return std::nullopt;
    return Finding{
        Grade::warn, "replicas",
        "Redis " + info["redis_version"] +
            " ignores min-replicas-to-write in scripts, as do 5.x, 6.0.0 to 6.0.16 and 6.2.0 to 6.2.6: "
            "a master that is cut off from its replicas still grants and refreshes locks",
        "use Redis 6.0.17, 6.2.7, 7.0 or later"};
}

[[nodiscard]] inline Finding check_eviction(const Info& info) {
    const std::string policy = info["maxmemory_policy"];
    if (info["maxmemory"] == "0") return {Grade::ok, "eviction", "none, since there is no maxmemory"};
    if (policy == "noeviction") return {Grade::ok, "eviction", "none"};
    if (policy.empty()) {
        return {Grade::warn, "eviction", "not known",
                "see that the server deletes no keys when its memory is full"};
    }
    const std::string found = policy + " may delete locks that are held";
    const std::string advice =
        "CONFIG SET maxmemory-policy noeviction; on a managed service, set it in the parameter group or the "
        "settings; where it cannot be changed, check fencing tokens";
    if (info["maxmemory"].empty())
        return {Grade::warn, "eviction", "maxmemory not known, and " + found, advice};
    return {Grade::bad, "eviction", found, advice};
}

}  // namespace kunci::command
