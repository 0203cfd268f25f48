#pragma once

#include "history.hpp"
#include "lock_names.hpp"
#include "server_record.hpp"
#include "support/cluster.hpp"

#include <chrono>
#include <cstddef>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// Three masters with a replica each, and a record of what was done to them.
class RecordedCluster {
  public:
    RecordedCluster() {
        for (int home = 0; home < locks_in_cluster; ++home) put_counter_ahead(home);
    }

    [[nodiscard]] test::Cluster& cluster() { return cluster_; }
    [[nodiscard]] test::ClusterNode& master_of(int home) const {
        return cluster_.master_of(key_of_home(home));
    }

    [[nodiscard]] std::vector<test::ClusterNode*> masters() const {
        std::vector<test::ClusterNode*> all;
        for (std::size_t i = 0; i < cluster_.size(); ++i) {
            if (cluster_.node(i).is_up() && cluster_.node(i).is_master()) all.push_back(&cluster_.node(i));
        }
        return all;
    }

    /// Returns the contended locks whose slots `master` has.
    [[nodiscard]] std::set<int> homes_on(const test::ClusterNode& master) const {
        std::set<int> homes;
        for (int home = 0; home < locks_in_cluster; ++home) {
            if (&master_of(home) == &master) homes.insert(home);
        }
        return homes;
    }

    [[nodiscard]] int number_of(const test::ClusterNode& node) const {
        std::size_t number = 0;
        while (&cluster_.node(number) != &node) ++number;
        return static_cast<int>(number);
    }

    void note(Failover failover) { failovers_.push_back(std::move(failover)); }
    void note(Move move) { moves_.push_back(std::move(move)); }

    /// Ends the servers, and adds the records to `history`.
    void end(History& history) {
        history.cluster = true;
        history.failovers = failovers_;
        history.moves = moves_;
        for (std::size_t i = 0; i < cluster_.size(); ++i) {
            cluster_.node(i).kill();
            history.server.add(read_replica_record(cluster_.node(i).directory(), Role::cluster_node),
                               static_cast<int>(i));
        }
    }

  private:
    [[nodiscard]] static test::ClusterSettings settings() {
        std::vector<std::string> arguments = recording_replica();
        // Only the schedule allows a failover, so a busy machine causes none.
        arguments.insert(arguments.end(), {"--cluster-replica-no-failover", "yes"});
        // A dead master then excuses nothing in the slots of the others.
        arguments.insert(arguments.end(), {"--cluster-require-full-coverage", "no"});
        // The record of a moved key then shows its token as it is.
        arguments.insert(arguments.end(), {"--rdbcompression", "no"});
        return {.replicas = 1, .node_timeout = std::chrono::seconds{1}, .arguments = std::move(arguments)};
    }

    /// All servers here share one clock. Tokens that follow it would rise even if a move lost the counter.
    void put_counter_ahead(int home) const {
        const auto ahead = std::chrono::system_clock::now().time_since_epoch() + std::chrono::hours{24};
        const auto number = std::chrono::duration_cast<std::chrono::microseconds>(ahead).count();
        master_of(home).require({"SET", "fence:{" + key_of_home(home) + '}', std::to_string(number)});
    }

    test::Cluster cluster_{settings()};
    std::vector<Failover> failovers_;
    std::vector<Move> moves_;
};

}  // namespace kunci::campaign
