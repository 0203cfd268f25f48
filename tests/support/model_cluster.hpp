#pragma once

#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/table_search.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// A `TableSearch` on a clock of its own, with nodes that are only a function. Each node is one letter, which is its
// host and its ID.

namespace kunci::test {

namespace cluster = kunci::detail::cluster;

/// Makes a layout with equal ranges from words such as "Aa Bb C": each has a master, and then its replicas.
/// "-" leaves a range without a master.
[[nodiscard]] inline cluster::Layout layout_of(std::string_view words) {
    const auto shards = static_cast<int>(std::ranges::count(words, ' ')) + 1;
    std::vector<cluster::SlotRange> ranges;
    for (int shard = 0; shard < shards; ++shard) {
        const std::string_view word = words.substr(0, words.find(' '));
        words.remove_prefix(std::min(words.size(), word.size() + 1));
        if (word == "-") continue;
        std::vector<cluster::Node> nodes;
        for (const char each : word) nodes.push_back({{std::string{each}, 1}, std::string{each}});
        ranges.push_back({static_cast<std::uint16_t>(16384 * shard / shards),
                          static_cast<std::uint16_t>(16384 * (shard + 1) / shards - 1),
                          nodes.front(),
                          {nodes.begin() + 1, nodes.end()}});
    }
    return cluster::Layout{ranges};
}

class ModelSearch {
  public:
    /// Returns the answer of a node, or nothing if it hangs.
    using Nodes = std::function<std::optional<cluster::Answer>(char node)>;

    static constexpr Duration round_trip = std::chrono::milliseconds{1};

    ModelSearch(std::string_view seeds, Nodes nodes, std::size_t random = 0)
        : search{random}, nodes_{std::move(nodes)} {
        search.note_hosts(hosts_of(seeds));
    }

    [[nodiscard]] static kunci::detail::UrlHosts hosts_of(std::string_view seeds) {
        std::vector<HostAndPort> hosts;
        for (const char each : seeds) hosts.push_back({std::string{each}, 1});
        return kunci::detail::UrlHosts::of(hosts);
    }

    /// Waits until a round is due, and runs it. Returns the nodes that it has asked.
    std::string round() {
        pause = saturating_until(now, search.due_at());
        now += pause;
        std::string asked;
        while (const auto question = search.next(now)) {
            asked += question->node.address.host;
            const std::optional<cluster::Answer> answer = nodes_(asked.back());
            now += answer ? round_trip : question->timeout;
            const kunci::detail::Trouble silence{Errc::no_answer, "no answer"};
            search.note(answer.value_or(std::unexpected{silence}), now);
        }
        return asked;
    }

    /// The hosts of the masters, in the order of their slots.
    [[nodiscard]] std::string masters() const {
        std::string hosts;
        if (search.layout() == nullptr) return hosts;
        for (const auto& each : search.layout()->spans)
            hosts += search.layout()->find(each.master)->node.address.host;
        return hosts;
    }

    cluster::TableSearch search;
    TimePoint now{std::chrono::hours{1}};
    Duration pause{0};  ///< Before the last round.

  private:
    Nodes nodes_;
};

}  // namespace kunci::test
