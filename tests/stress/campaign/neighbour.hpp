#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/time.hpp>

#include "history.hpp"
#include "server_record.hpp"
#include "support/cluster.hpp"
#include "support/sentinel_group.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::campaign {

/// A second installation, which no worker is told of. It has the names of the first and accepts the same login.
/// The servers of the two never mix, so only a client can confuse them.
class Neighbour {
  public:
    Neighbour() = default;
    Neighbour(const Neighbour&) = delete;
    Neighbour& operator=(const Neighbour&) = delete;
    virtual ~Neighbour() = default;

    /// Lets one of its members answer on `port` while `meanwhile` runs. `drawn` chooses the member.
    /// REQUIRES: nobody listens there.
    void visit(int port, std::uint64_t drawn, const std::function<void()>& meanwhile) {
        move_in(drawn, port);
        const std::int64_t from = now();
        meanwhile();
        visits_.push_back({from, now()});
        move_out(drawn);
    }

    /// Ends its masters, and adds the records to `history`.
    void end(History& history) {
        history.visits = visits_;
        const auto note = [&](const std::vector<std::string>& write) {
            if (write.at(0) != "SELECT" && write.size() > 1) history.foreign_writes.push_back(write);
        };
        for (test::RedisServer* each : masters()) {
            each->kill();
            for (const auto& [number, file] : files_in(each->directory(), "incr")) for_each_write(file, note);
        }
    }

  private:
    virtual void move_in(std::uint64_t drawn, int port) = 0;
    virtual void move_out(std::uint64_t drawn) = 0;
    [[nodiscard]] virtual std::vector<test::RedisServer*> masters() = 0;

    [[nodiscard]] static std::int64_t now() { return SteadyClock::now().time_since_epoch().count(); }

    std::vector<Visit> visits_;
};

/// A master, two replicas and three sentinels, whose epoch is greater than any that the first group reaches.
/// Only its sentinels move. A client has no way to know a foreign server on the address that its own sentinels name.
class NeighbourGroup : public Neighbour {
  public:
    NeighbourGroup() {
        group_.fail_over_only_by_hand();
        for (std::size_t i = 0; i < size; ++i) {
            const test::Sentinel& sentinel = group_.sentinel(i);
            raise_epoch(sentinel, group_.sentinel((i + 1) % size));
            // Sentinels greet each address that they know, and one greeting would merge the groups. So this one
            // takes no greeting directly, and its peers never learn a borrowed address.
            require_ok(sentinel.command({"ACL", "SETUSER", "default", "-publish"}));
            require_ok(sentinel.command(
                {"SENTINEL", "CONFIG", "SET", "announce-port", std::to_string(sentinel.port())}));
        }
    }

  private:
    static constexpr std::size_t size = test::SentinelGroup::size;
    static constexpr const char* name = test::SentinelGroup::name;
    static constexpr const char* epoch = "1000000";

    void move_in(std::uint64_t drawn, int port) override { group_.sentinel(drawn % size).restart_on(port); }

    void move_out(std::uint64_t drawn) override {
        test::Sentinel& sentinel = group_.sentinel(drawn % size);
        if (sentinel.command({"SENTINEL", "SENTINELS", name}).elements().size() != size - 1)
            throw std::runtime_error("the two groups of sentinels have met");
        sentinel.restart();
    }

    [[nodiscard]] std::vector<test::RedisServer*> masters() override { return {&group_.server(0)}; }

    /// A sentinel takes over any greater epoch from the greeting of a peer. Real failovers would take seconds each.
    void raise_epoch(const test::Sentinel& sentinel, const test::Sentinel& peer) {
        const std::string greeting = "127.0.0.1," + std::to_string(peer.port()) + ',' +
                                     peer.command({"SENTINEL", "MYID"}).text() + ',' + epoch + ',' + name +
                                     ",127.0.0.1," + std::to_string(group_.server(0).port()) + ',' + epoch;
        sentinel.command({"PUBLISH", "__sentinel__:hello", greeting});
        const std::string state = test::to_text(sentinel.command({"SENTINEL", "MASTER", name}));
        if (state.find(std::string{"config-epoch\n"} + epoch) == std::string::npos)
            throw std::runtime_error("the second group has not taken the greater epoch");
    }

    static void require_ok(const Reply& reply) {
        if (reply.text() != "OK") throw std::runtime_error("a sentinel refuses a setting: " + reply.text());
    }

    test::SentinelGroup group_{recording_server()};
};

/// Two masters, so a visitor grants half of the locks and redirects the others to its peer. The clusters cannot
/// meet, because each node keeps the port of its bus.
class NeighbourCluster : public Neighbour {
  public:
    NeighbourCluster() {
        // The replica of a killed master would otherwise replace its data with the visitor's.
        cluster_.tell_all({"ACL", "SETUSER", "default", "-psync", "-sync"});
    }

  private:
    void move_in(std::uint64_t drawn, int port) override { node(drawn).move_to(port); }

    void move_out(std::uint64_t drawn) override {
        const test::ClusterNode& visitor = node(drawn);
        // The records would excuse the locks that such a replica had dropped.
        if (visitor.cli({"INFO", "stats"}).find("sync_full:0") == std::string::npos)
            throw std::runtime_error("a replica has copied the second cluster");
        visitor.move_to(visitor.port());
    }

    [[nodiscard]] std::vector<test::RedisServer*> masters() override {
        return {&cluster_.first(), &cluster_.second()};
    }

    [[nodiscard]] const test::ClusterNode& node(std::uint64_t drawn) const {
        return cluster_.node(drawn % cluster_.size());
    }

    test::Cluster cluster_{{.masters = 2, .arguments = recording_server()}};
};

}  // namespace kunci::campaign
