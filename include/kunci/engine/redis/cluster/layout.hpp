#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/redis/cluster/slot_ranges.hpp>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace kunci::detail::cluster {

/// What one reply to CLUSTER SLOTS says, with each node once. Value type.
struct Layout {
    /// The ID of a node, or its address if it has none.
    using Key = std::string;

    struct Member {
        Node node;
        Key follows = {};  ///< Its master. Empty if it is one.

        [[nodiscard]] bool is_master() const noexcept { return follows.empty(); }
        friend bool operator==(const Member&, const Member&) = default;
    };

    struct Span {
        std::uint16_t first = 0;
        std::uint16_t last = 0;
        Key master = {};

        friend bool operator==(const Span&, const Span&) = default;
    };

    Layout() = default;
    /// REQUIRES: `ranges` ascend, and do not overlap.
    explicit Layout(const std::vector<SlotRange>& ranges) {
        for (const SlotRange& range : ranges) {
            const Key master = key_of(range.master);
            members.insert_or_assign(master, Member{range.master});
            for (const Node& each : range.replicas) members.try_emplace(key_of(each), Member{each, master});
            append(range.first, range.last, master);
        }
    }

    void append(std::uint16_t first, std::uint16_t last, const Key& master) {
        KUNCI_ASSERT(spans.empty() || first > spans.back().last);
        if (!spans.empty() && spans.back().last + 1 == first && spans.back().master == master) {
            spans.back().last = last;
        } else {
            spans.push_back({first, last, master});
        }
    }

    [[nodiscard]] const Member* find(const Key& key) const {
        const auto found = members.find(key);
        return found != members.end() ? &found->second : nullptr;
    }

    /// Empty if no node has this address.
    [[nodiscard]] Key key_at(const HostAndPort& address) const {
        const auto found = std::ranges::find_if(
            members, [&](const auto& each) { return each.second.node.address == address; });
        return found != members.end() ? found->first : Key{};
    }

    /// Whether each slot has a master. A node that is half set up knows only some.
    [[nodiscard]] bool is_complete() const noexcept {
        int served = 0;
        for (const Span& each : spans) served += each.last - each.first + 1;
        return served == hash_slots;
    }

    /// Whether both have a node in common. True if either has no IDs, because then nobody can tell.
    [[nodiscard]] bool is_same_cluster(const Layout& other) const {
        if (!has_ids() || !other.has_ids()) return true;
        if (std::ranges::any_of(further_ids, [&](const Key& each) { return other.knows(each); })) return true;
        return std::ranges::any_of(members, [&](const auto& each) {
            return !each.second.node.id.empty() && other.knows(each.first);
        });
    }

    friend bool operator==(const Layout&, const Layout&) = default;

    std::map<Key, Member, std::less<>> members;
    std::vector<Span> spans;  ///< Ascending. Each master of one is in `members`.
    /// From CLUSTER NODES, if that was asked. CLUSTER SLOTS leaves out dead nodes, and replicas without any data.
    std::set<Key> further_ids;

  private:
    [[nodiscard]] bool knows(const Key& key) const {
        return members.contains(key) || further_ids.contains(key);
    }

    [[nodiscard]] static Key key_of(const Node& node) {
        return node.id.empty() ? node.address.text() : node.id;
    }

    [[nodiscard]] bool has_ids() const {
        return std::ranges::any_of(members, [](const auto& each) { return !each.second.node.id.empty(); });
    }
};

}  // namespace kunci::detail::cluster
