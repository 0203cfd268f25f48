#pragma once

#include <kunci/connection/reply.hpp>

#include "child_process.hpp"
#include "cluster_node.hpp"
#include "over_tls.hpp"
#include "raw_client.hpp"
#include "sentinel_group.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {

struct ClusterSettings {
    std::size_t masters = 3;
    std::size_t replicas = 0;  ///< Of each master.
    /// Shorten it only where a node is killed: on a busy machine, healthy nodes are then taken for dead.
    std::chrono::milliseconds node_timeout = std::chrono::seconds{15};
    std::string password = {};                ///< Of the default user.
    std::vector<std::string> arguments = {};  ///< For each of the servers.
};

/// A real cluster. It is healthy when the constructor returns, which takes a little over two seconds: a new
/// master serves no key before that. Nodes 0 to `masters - 1` are the first masters, with equal ranges of
/// slots in that order. Their replicas follow.
///
/// A `key` is a Redis key, such as "lock:a". A `name` is what `lock()` takes, such as "a". Whatever goes wrong
/// throws `std::runtime_error`. One thread at a time may change the cluster.
class Cluster {
  public:
    /// Two masters without replicas.
    Cluster() : Cluster{ClusterSettings{.masters = 2}} {}

    explicit Cluster(ClusterSettings settings) : settings_{std::move(settings)} {
        for (std::size_t i = 0; i < settings_.masters * (1 + settings_.replicas); ++i) start_node(i);
        for (const auto& each : nodes_) let_meet_all(*each);
        for (std::size_t i = settings_.masters; i < size(); ++i) follow(node(i), node(i % settings_.masters));
        await_healthy();
    }

    [[nodiscard]] std::size_t size() const { return nodes_.size(); }
    [[nodiscard]] ClusterNode& node(std::size_t index) const { return *nodes_.at(index); }
    [[nodiscard]] ClusterNode& first() const { return node(0); }
    [[nodiscard]] ClusterNode& second() const { return node(1); }

    /// A URL with all nodes as seeds. `credentials`: such as "user:password@".
    [[nodiscard]] std::string url(const std::string& credentials = {}) const {
        std::vector<int> ports;
        ports.reserve(size());
        for (const auto& each : nodes_) ports.push_back(each->port());
        return url_of(ports, credentials);
    }

    /// A URL with only these ports as seeds.
    [[nodiscard]] static std::string url_of(const std::vector<int>& ports,
                                            const std::string& credentials = {}) {
        std::string hosts;
        for (const int each : ports)
            hosts += (hosts.empty() ? "127.0.0.1:" : ",127.0.0.1:") + std::to_string(each);
        return (over_tls() ? "rediss+cluster://" : "redis+cluster://") + credentials + hosts;
    }

    /// Sends a command to each node that is up.
    void tell_all(const std::vector<std::string>& command) const {
        for (const ClusterNode* each : nodes_up()) each->require(command);
    }

    /// How often all nodes together have answered with the error `word`, such as "MOVED".
    [[nodiscard]] std::size_t errors(const std::string& word) const {
        const std::string label = "errorstat_" + word + ":count=";
        std::size_t count = 0;
        for (const ClusterNode* each : nodes_up()) {
            const std::string statistics = each->cli({"INFO", "errorstats"});
            const std::size_t at = statistics.find(label);
            if (at != std::string::npos) count += std::stoul(statistics.substr(at + label.size()));
        }
        return count;
    }

    // Who has what, by the word of the first node that is up.

    [[nodiscard]] ClusterNode& master_of_slot(int slot) const {
        for (const Shard& each : table()) {
            if (each.has(slot)) return by_id(each.master);
        }
        throw std::runtime_error("slot " + std::to_string(slot) + " has no master");
    }
    [[nodiscard]] ClusterNode& master_of(std::string_view key) const {
        return master_of_slot(slot_of_key(key));
    }

    /// Returns any master but `master`.
    [[nodiscard]] ClusterNode& master_beside(const ClusterNode& master) const {
        for (const Shard& each : table()) {
            if (each.master != master.id()) return by_id(each.master);
        }
        throw std::runtime_error(master.address() + " is the only master");
    }

    [[nodiscard]] ClusterNode& replica_of(const ClusterNode& master) const {
        for (const Shard& each : table()) {
            if (each.master == master.id() && !each.replicas.empty()) return by_id(each.replicas.front());
        }
        throw std::runtime_error(master.address() + " has no replica");
    }

    /// Returns the name of a lock that lives on `master`. It begins with `stem`.
    [[nodiscard]] std::string name_on(const ClusterNode& master, const std::string& stem = "k") const {
        std::vector<Shard> own = table();
        std::erase_if(own, [&](const Shard& each) { return each.master != master.id(); });
        if (own.empty()) throw std::runtime_error(master.address() + " has no slot");
        for (int i = 0;; ++i) {
            std::string name = stem + std::to_string(i);
            const int slot = slot_of_key("lock:" + name);
            if (std::ranges::any_of(own, [&](const Shard& each) { return each.has(slot); })) return name;
        }
    }
    [[nodiscard]] std::string key_of_first() const { return name_on(first()); }
    [[nodiscard]] std::string key_of_second() const { return name_on(second()); }

    // Failovers.

    /// Makes `replica` the master with CLUSTER FAILOVER, and waits until the cluster is healthy again.
    /// The masters vote to replace the same node only once in two node timeouts.
    void fail_over(const ClusterNode& replica) const {
        // Repeated, because the replica gives up after five seconds.
        support_detail::require_soon("the failover", [&] {
            replica.command({"CLUSTER", "FAILOVER"});
            return poll_until([&] { return replica.is_master(); }, std::chrono::seconds{6});
        });
        await_healthy();
    }

    /// Waits until all nodes that are up serve keys, and name another master than `old` for `slot`.
    ClusterNode& await_master_after(const ClusterNode& old, int slot) const {
        const auto names_old = [&](const Shard& each) { return each.has(slot) && each.master == old.id(); };
        support_detail::require_soon("the failover", [&] {
            return std::ranges::all_of(nodes_up(), [&](const ClusterNode* each) {
                return std::ranges::none_of(each->table(), names_old) && each->serves_keys();
            });
        });
        return master_of_slot(slot);
    }

    /// Waits until all nodes agree on every slot and role, and the replicas are in sync. REQUIRES: all are up.
    void await_healthy() const {
        support_detail::require_soon("all nodes agree", [&] {
            if (poll_until([&] { return all_agree(); }, std::chrono::milliseconds{200},
                           support_detail::unhurried))
                return true;
            for (const auto& each : nodes_) {
                if (!each->is_master()) let_meet_all(*each);  // masters carry the clients' messages
            }
            return false;
        });
        support_detail::require_soon(
            "all nodes serve keys",
            [&] {
                return std::ranges::all_of(nodes_, [](const auto& each) { return each->sees_no_trouble(); });
            },
            support_detail::unhurried);
        await_sync();
    }

    /// Waits until the replicas of `master` have everything that it has now.
    void await_sync(const ClusterNode& master) const {
        // Twice, for the reason that `Replicas::await_sync` gives.
        support_detail::require_soon("the replicas are in sync",
                                     [&] { return is_in_sync(master) && is_in_sync(master); });
    }

    /// The same for all masters.
    void await_sync() const {
        for (const auto& each : nodes_) await_sync(*each);
    }

    /// Empties the replica of `master`, as if no key had reached it so far.
    void empty_replica_of(const ClusterNode& master) const {
        await_sync(master);
        const ClusterNode& replica = replica_of(master);
        replica.require({"CONFIG", "SET", "replica-read-only", "no"});
        replica.require({"FLUSHALL", "SYNC"});  // it would redirect a DEL
        replica.require({"CONFIG", "SET", "replica-read-only", "yes"});
    }

    // Resharding.

    /// Waits until all nodes know of the last move, and of the epoch that it gave its target. Until then, a late message
    /// of the former master can take the slot back, or undo the next move. REQUIRES: all are up.
    void await_last_move() const {
        const auto knows_all_epochs = [&](const auto& node) { return node->epochs() == first().epochs(); };
        support_detail::require_soon("all nodes know of the last move", [&] {
            return std::ranges::all_of(nodes_, knows_all_epochs) && all_agree();
        });
    }

    /// Begins to move `slot`. Its keys stay at the source, and new keys go to `to`.
    void open_slot(int slot, const ClusterNode& to) {
        const ClusterNode& from = master_of_slot(slot);
        to.require({"CLUSTER", "SETSLOT", std::to_string(slot), "IMPORTING", from.id()});
        from.require({"CLUSTER", "SETSLOT", std::to_string(slot), "MIGRATING", to.id()});
        moves_[slot] = {&from, &to};
    }

    /// Moves one key to the target, if it exists. REQUIRES: its slot is open.
    void move_key(const std::string& key) const { migrate(moves_.at(slot_of_key(key)), {key}); }

    /// Moves the remaining keys of an open slot, and tells all masters that the target has it now.
    void close_slot(int slot) {
        const Move move = moves_.at(slot);
        for (auto keys = keys_in(slot, *move.from); !keys.empty(); keys = keys_in(slot, *move.from))
            migrate(move, keys);
        const std::vector<std::string> assign{"CLUSTER", "SETSLOT", std::to_string(slot), "NODE",
                                              move.to->id()};
        move.to->require(assign);
        move.from->require(assign);
        for (const ClusterNode* each : nodes_up()) {
            if (each != move.to && each != move.from) each->command(assign);  // a replica refuses it
        }
        moves_.erase(slot);
    }

    /// Moves the slots one by one, as `redis-cli --cluster reshard` does. It skips those that `to` has.
    void reshard(Slots slots, const ClusterNode& to) {
        for (int slot = slots.first; slot <= slots.last; ++slot) {
            if (&master_of_slot(slot) == &to) continue;
            open_slot(slot, to);
            close_slot(slot);
        }
    }

    /// Moves the slots in one step. Returns false if the server cannot: that takes Valkey 9 or Redis 8.4.
    /// REQUIRES: one master has them all.
    [[nodiscard]] bool migrate_atomically(Slots slots, const ClusterNode& to) const {
        const std::string least = std::to_string(slots.first);
        const std::string most = std::to_string(slots.last);
        const auto is_refused = [](const Reply& reply) { return reply.is(Reply::Kind::error); };
        const ClusterNode& from = master_of_slot(slots.first);
        if (is_refused(
                from.command({"CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", least, most, "NODE", to.id()})) &&
            is_refused(to.command({"CLUSTER", "MIGRATION", "IMPORT", least, most}))) {
            return false;
        }
        support_detail::require_soon("the migration",
                                     [&] { return &master_of_slot(slots.first) == &to && all_agree(); });
        return true;
    }

  private:
    struct Move {
        const ClusterNode* from = nullptr;
        const ClusterNode* to = nullptr;
    };

    void start_node(std::size_t index) {
        std::vector<std::string> arguments = settings_.arguments;
        arguments.insert(arguments.end(),
                         {"--cluster-node-timeout", std::to_string(settings_.node_timeout.count())});
        if (const std::string& password = settings_.password; !password.empty())
            arguments.insert(arguments.end(), {"--requirepass", password, "--masterauth", password});
        const ClusterNode& added = *nodes_.emplace_back(std::make_unique<ClusterNode>(std::move(arguments)));
        added.require({"CLUSTER", "SET-CONFIG-EPOCH", std::to_string(index + 1)});
        if (index >= settings_.masters) return;
        const auto start_of = [&](std::size_t i) {
            return i * std::size_t{Slots::count} / settings_.masters;
        };
        added.require({"CLUSTER", "ADDSLOTSRANGE", std::to_string(start_of(index)),
                       std::to_string(start_of(index + 1) - 1)});
    }

    /// Makes `one` swap news with all others now. Gossip alone would take up to half the node timeout.
    /// It cuts the bus from `one` for 0.1 s, so what is published there meanwhile reaches no other node.
    void let_meet_all(const ClusterNode& one) const {
        for (const auto& other : nodes_) {
            if (other.get() != &one) one.meet(*other);
        }
    }

    static void follow(const ClusterNode& replica, const ClusterNode& master) {
        support_detail::require_soon("the replica knows its master", [&] {
            return replica.cli({"CLUSTER", "REPLICATE", master.id()}) == "OK";
        });
    }

    [[nodiscard]] std::vector<const ClusterNode*> nodes_up() const {
        std::vector<const ClusterNode*> up;
        for (const auto& each : nodes_) {
            if (each->is_up()) up.push_back(each.get());
        }
        return up;
    }

    [[nodiscard]] std::vector<Shard> table() const { return nodes_up().at(0)->table(); }

    [[nodiscard]] ClusterNode& by_id(const std::string& id) const {
        for (const auto& each : nodes_) {
            if (each->id() == id) return *each;
        }
        throw std::runtime_error("no node of the cluster has the id " + id);
    }

    [[nodiscard]] bool all_agree() const {
        const std::vector<Shard> shards = table();
        std::set<std::string> listed;
        for (const Shard& each : shards) listed.insert(each.replicas.begin(), each.replicas.end());
        return std::ranges::all_of(nodes_, [&](const auto& each) {
            const bool is_master = each->is_master();
            // A master without slots is not in the table, and neither are its replicas.
            const bool is_known = is_master != listed.contains(each->id()) || !follows_any(*each, shards);
            return is_known && each->table() == shards;
        });
    }

    /// Returns false for a replica whose master has no slot.
    [[nodiscard]] bool follows_any(const ClusterNode& replica, const std::vector<Shard>& shards) const {
        const Reply role = replica.command({"ROLE"});
        if (role.elements().at(0).text() == "master") return true;
        return std::ranges::any_of(shards, [&](const Shard& each) {
            return by_id(each.master).port() == role.elements().at(2).integer();
        });
    }

    [[nodiscard]] bool is_in_sync(const ClusterNode& master) const {
        const std::vector<Shard> shards = table();
        const auto own = std::ranges::find(shards, master.id(), &Shard::master);
        if (own == shards.end() || own->replicas.empty()) return true;
        // WAIT counts only what this connection has written. A cluster does not replicate PUBLISH.
        const std::string key = "lock:" + name_on(master, "in-sync");
        RawClient client = master.control();
        if (client.command({"SET", key, ""}).text() != "OK") return false;
        client.command({"DEL", key});
        const Reply count = client.command({"WAIT", std::to_string(own->replicas.size()), "100"});
        return static_cast<std::size_t>(count.integer()) >= own->replicas.size();
    }

    [[nodiscard]] static std::vector<std::string> keys_in(int slot, const ClusterNode& master) {
        std::vector<std::string> keys;
        const Reply found = master.require({"CLUSTER", "GETKEYSINSLOT", std::to_string(slot), "100"});
        for (const Reply& each : found.elements()) keys.push_back(each.text());
        return keys;
    }

    void migrate(const Move& move, const std::vector<std::string>& keys) const {
        std::vector<std::string> command{"MIGRATE", "127.0.0.1", std::to_string(move.to->port()),
                                         "",        "0",         "9000"};
        if (!settings_.password.empty()) command.insert(command.end(), {"AUTH", settings_.password});
        command.emplace_back("KEYS");
        command.insert(command.end(), keys.begin(), keys.end());
        move.from->require(command);
    }

    const ClusterSettings settings_;
    std::vector<std::unique_ptr<ClusterNode>> nodes_;
    std::map<int, Move> moves_;  ///< The open slots.
};

}  // namespace kunci::test
