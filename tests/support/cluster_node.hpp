#pragma once

#include <kunci/connection/reply.hpp>

#include "over_tls.hpp"
#include "redis_server.hpp"
#include "reserved_port.hpp"

#include <algorithm>
#include <cstddef>
#include <fstream>
#include <iterator>
#include <map>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {

/// The slots from `first` to `last`, both included.
struct Slots {
    static constexpr int count = 16384;

    int first = 0;
    int last = 0;
};

/// Returns the slot of a Redis key, such as "lock:a". It shares no code with the library.
[[nodiscard]] inline int slot_of_key(std::string_view key) {
    const std::size_t open = key.find('{');
    const std::size_t close = open == std::string_view::npos ? open : key.find('}', open);
    if (close != std::string_view::npos && close > open + 1) key = key.substr(open + 1, close - open - 1);
    unsigned crc = 0;
    for (const char byte : key) {
        crc ^= static_cast<unsigned>(static_cast<unsigned char>(byte)) << 8U;
        for (int bit = 0; bit < 8; ++bit) crc = (crc & 0x8000U) != 0 ? (crc << 1U) ^ 0x1021U : crc << 1U;
    }
    return static_cast<int>(crc % unsigned{Slots::count});
}

/// One row of CLUSTER SLOTS, with the nodes as their ids.
struct Shard {
    Slots slots;
    std::string master;
    std::vector<std::string> replicas;  ///< Sorted.

    [[nodiscard]] bool has(int slot) const { return slot >= slots.first && slot <= slots.last; }

    friend bool operator==(const Shard& left, const Shard& right) {
        return left.slots.first == right.slots.first && left.slots.last == right.slots.last &&
               left.master == right.master && left.replicas == right.replicas;
    }
};

/// The port of a node's cluster bus. It is a base class because the server needs it when it starts.
struct ClusterBus {
    const ReservedPort bus;
};

/// A server in cluster mode. It knows no other node at first. After a restart it remembers what it knew.
class ClusterNode : private ClusterBus, public RedisServer {
  public:
    explicit ClusterNode(std::vector<std::string> arguments = {})
        : RedisServer{in_cluster_mode(bus, std::move(arguments))} {}

    [[nodiscard]] const std::string& id() const { return id_; }
    [[nodiscard]] std::string address() const { return "127.0.0.1:" + std::to_string(port()); }
    [[nodiscard]] bool is_master() const { return command({"ROLE"}).elements().at(0).text() == "master"; }

    /// Whether the key is here. GET would be redirected on a replica, and in an open slot.
    [[nodiscard]] bool has_key(const std::string& key) const {
        const Reply keys = command({"CLUSTER", "GETKEYSINSLOT", std::to_string(slot_of_key(key)), "1000"});
        return std::ranges::any_of(keys.elements(), [&](const Reply& each) { return each.text() == key; });
    }

    /// Returns false if it is killed or paused.
    [[nodiscard]] bool is_up() const {
        std::string status;
        std::getline(std::ifstream{"/proc/" + std::to_string(pid()) + "/stat"}, status);
        return !status.empty() && status.find(") T ") == std::string::npos;
    }

    [[nodiscard]] bool serves_keys() const {
        return cli({"CLUSTER", "INFO"}).find("cluster_state:ok") != std::string::npos;
    }

    /// Whether it serves keys and has a working link to each node. A vote is lost without that link.
    [[nodiscard]] bool sees_no_trouble() const {
        const std::string nodes = cli({"CLUSTER", "NODES"});
        const auto says = [&](const char* word) { return nodes.find(word) != std::string::npos; };
        return serves_keys() && !says(",fail") && !says("handshake") && !says("disconnected");
    }

    /// Returns its view of the cluster, sorted by slot.
    [[nodiscard]] std::vector<Shard> table() const {
        std::vector<Shard> shards;
        const Reply rows = command({"CLUSTER", "SLOTS"});
        for (const Reply& row : rows.elements()) shards.push_back(shard_from(row.elements()));
        std::ranges::sort(shards, {}, [](const Shard& each) { return each.slots.first; });
        return shards;
    }

    /// Returns the configuration epoch that it knows of each master, by the master's id.
    [[nodiscard]] std::map<std::string, std::string> epochs() const {
        std::map<std::string, std::string> by_id;
        std::istringstream lines{command({"CLUSTER", "NODES"}).text()};
        for (std::string line; std::getline(lines, line);) {
            std::istringstream words{line};
            // The id, address, flags, master, times of the last ping and pong, and epoch come first.
            const std::vector<std::string> fields{std::istream_iterator<std::string>{words}, {}};
            if (fields.at(3) == "-") by_id[fields.at(0)] = fields.at(6);
        }
        return by_id;
    }

    /// Sends a command, and throws if the reply is an error.
    Reply require(const std::vector<std::string>& arguments) const {
        Reply reply = command(arguments);
        if (reply.is(Reply::Kind::error))
            throw std::runtime_error(arguments.at(0) + " " + arguments.at(1) + ": " + reply.text());
        return reply;
    }

    /// Introduces it to `other`. Nodes that know each other exchange their state, without waiting for a ping.
    void meet(const ClusterNode& other) const {
        require({"CLUSTER", "MEET", "127.0.0.1", std::to_string(other.port()),
                 std::to_string(other.bus.number())});
    }

    /// Moves it to a port that another server has left, and drops its clients. `port()` and the bus stay its own.
    /// After a restart on that port, a master would serve no key for two seconds.
    void move_to(int other_port) const {
        const std::string setting = over_tls() ? "tls-port" : "port";
        const std::string number = std::to_string(other_port);
        require({"CONFIG", "SET", setting, number, "cluster-announce-" + setting, number});
        for (const char* type : {"normal", "pubsub"}) require({"CLIENT", "KILL", "TYPE", type});
    }

  private:
    [[nodiscard]] static std::vector<std::string> in_cluster_mode(const ReservedPort& bus_port,
                                                                  std::vector<std::string> arguments) {
        arguments.insert(arguments.begin(),
                         {"--cluster-enabled", "yes", "--cluster-port", std::to_string(bus_port.number()),
                          "--cluster-allow-replica-migration", "no", "--repl-diskless-sync-delay", "0",
                          "--repl-ping-replica-period", "1"});
        if (over_tls())
            arguments.insert(arguments.end(), {"--tls-cluster", "yes", "--tls-replication", "yes"});
        return arguments;
    }

    [[nodiscard]] static Shard shard_from(const std::vector<Reply>& row) {
        const auto id_at = [&](std::size_t index) { return row.at(index).elements().at(2).text(); };
        Shard shard{
            {static_cast<int>(row.at(0).integer()), static_cast<int>(row.at(1).integer())}, id_at(2), {}};
        for (std::size_t i = 3; i < row.size(); ++i) shard.replicas.push_back(id_at(i));
        std::ranges::sort(shard.replicas);
        return shard;
    }

    const std::string id_ = cli({"CLUSTER", "MYID"});
};

}  // namespace kunci::test
