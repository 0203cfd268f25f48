#pragma once

// The checks of `kunci doctor` that need only the server's reply to INFO.
// Redis-compatible servers omit some fields. A missing field is a warning ("not known"), never an error.

#include <kunci/connection/server_info.hpp>

#include "findings.hpp"

#include <array>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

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

    /// Returns the values of `name`0, `name`1 and so on.
    [[nodiscard]] std::vector<std::string> numbered(const std::string& name) const {
        std::vector<std::string> values;
        for (std::string each; !(each = (*this)[name + std::to_string(values.size())]).empty();)
            values.push_back(each);
        return values;
    }

    [[nodiscard]] bool is_sentinel() const { return mode() == "sentinel"; }
    [[nodiscard]] bool is_cluster_node() const {
        return mode() == "cluster" || (*this)["cluster_enabled"] == "1";
    }
    [[nodiscard]] bool is_replica() const { return (*this)["role"] == "slave"; }
    /// INFO has this field only if `min-replicas-to-write` is set.
    [[nodiscard]] bool has_min_replicas() const { return !(*this)["min_slaves_good_slaves"].empty(); }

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

/// Garnet runs a script beside the commands of other clients, unless it was started with an option. INFO does not tell
/// whether it was, and a race is too rare to test for.
[[nodiscard]] inline std::optional<Finding> check_atomicity(const Info& info) {
    if (info["garnet_version"].empty()) return std::nullopt;
    return Finding{Grade::warn, "atomicity",
                   "not known: Garnet's scripts are atomic only with --lua-transaction-mode, which is off by "
                   "default; without it, a lock can get two holders",
                   "start the server with --lua --lua-transaction-mode"};
}

/// `failover_is_checked`: other findings tell what a failover does to locks. REQUIRES: it is not a sentinel.
[[nodiscard]] inline Finding check_role(const Info& info, bool failover_is_checked) {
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
    if (failover_is_checked) return {Grade::ok, "role", which};
    return {Grade::warn, "role", which + ": a failover loses the locks that they have not seen yet",
            "see --acknowledged-by, check fencing tokens, or use several independent servers"};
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
    if (!info.has_min_replicas() || !lets_scripts_bypass_min_replicas(info["redis_version"]))
        return std::nullopt;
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
