#pragma once

#include "hand_off_bench.hpp"

#include <algorithm>
#include <array>
#include <cstddef>

namespace kunci::test::hand_off {

using Quorum = Redlock<HiredisConnection>;

/// Three servers for a Redlock. They are counted by address, so the queue belongs on node 0.
class ThreeNodes {
  public:
    ThreeNodes() {
        std::ranges::sort(nodes_, {}, [](const RedisServer* each) { return each->url(); });
    }

    [[nodiscard]] RedisServer& operator[](std::size_t index) const { return *nodes_.at(index); }
    [[nodiscard]] Names urls() const { return {nodes_[0]->url(), nodes_[1]->url(), nodes_[2]->url()}; }
    [[nodiscard]] const std::array<RedisServer, 3>& servers() const { return servers_; }

    /// A client that is connected to all nodes.
    [[nodiscard]] Quorum client() const { return client(urls()); }
    [[nodiscard]] Quorum client(const Names& urls, const ClientOptions& options = unhurried) const {
        Quorum locks{urls, options};
        warm_up(locks, servers_);
        return locks;
    }

    /// Whether the key of a guard on "k" comes to all nodes in time.
    [[nodiscard]] bool all_get_key() const {
        return poll_until([this] { return all_have_key(servers_, "lock:k"); }, in_the_end);
    }

    [[nodiscard]] bool all(const auto& holds) const { return std::ranges::all_of(servers_, holds); }
    [[nodiscard]] bool quorum(const auto& holds) const { return std::ranges::count_if(servers_, holds) >= 2; }

  private:
    std::array<RedisServer, 3> servers_;
    std::array<RedisServer*, 3> nodes_{&servers_[0], &servers_[1], &servers_[2]};
};

}  // namespace kunci::test::hand_off
