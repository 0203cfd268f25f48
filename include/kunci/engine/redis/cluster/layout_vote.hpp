#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/detail/algo.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

namespace kunci::detail::cluster {

/// What one node has answered.
struct Opinion {
    HostAndPort asked;
    Layout layout;
    /// The node that has answered. Empty if `asked` is not the address that it announces, so that it may be any.
    Layout::Key witness = layout.key_at(asked);
};

/// Returns the opinions that are known to come from different nodes, or else the first one.
[[nodiscard]] inline std::vector<const Opinion*> independent(const std::vector<Opinion>& opinions) {
    std::vector<const Opinion*> some;
    for (const Opinion& each : opinions) {
        const auto is_same = [&](const Opinion* other) { return other->witness == each.witness; };
        if (!each.witness.empty() && !std::ranges::any_of(some, is_same)) some.push_back(&each);
    }
    if (some.empty() && !opinions.empty()) some.push_back(&opinions.front());
    return some;
}

/// Makes the next layout from the current one and the opinions of up to three nodes. Each slot and each address
/// has its own vote, because two nodes hardly ever agree on all slots during a reshard.
///
/// A change needs two nodes. Where no second node can be had, `Lone` says what one node may change.
class LayoutVote {
  public:
    enum class Lone {
        nothing,
        promotion,  ///< A known replica takes over, or an address replaces one that fails.
        anything,   ///< Also any other change of a slot's master, unless a node has contradicted it.
    };
    using IsFailing = std::function<bool(const HostAndPort&)>;

    static constexpr std::size_t most_opinions = 3;

    LayoutVote(const Layout& current, const std::vector<Opinion>& opinions, Lone lone,
               const IsFailing& is_failing)
        : current_{current}, opinions_{independent(opinions)}, lone_{lone}, is_failing_{is_failing} {
        KUNCI_ASSERT(!opinions.empty());
        vote_on_slots();
        for (const Layout::Span& each : result.spans) add(each.master, {});
        for (const Opinion* opinion : opinions_) add_replicas(opinion->layout);
    }

    Layout result;
    bool is_settled = true;  ///< False if a change lacks a second node. `result` is then without that change.

  private:
    using Key = Layout::Key;

    /// Walks through the slots of a layout, in ascending order.
    class Cursor {
      public:
        explicit Cursor(const Layout& layout) : next_{layout.spans.begin()}, end_{layout.spans.end()} {}

        /// Returns the master of `slot`, which is empty if it has none. Lowers `last` to where that changes.
        [[nodiscard]] Key master_of(int slot, int& last) {
            while (next_ != end_ && next_->last < slot) ++next_;
            if (next_ == end_) return {};
            const bool is_inside = next_->first <= slot;
            last = std::min(last, is_inside ? int{next_->last} : next_->first - 1);
            return is_inside ? next_->master : Key{};
        }

      private:
        std::vector<Layout::Span>::const_iterator next_;
        std::vector<Layout::Span>::const_iterator end_;
    };

    template <typename Value>
    [[nodiscard]] static const Value* said_twice(const std::vector<Value>& said) {
        for (const Value& each : said) {
            if (algo::count_if(said, [&](const Value& other) { return other == each; }) >= 2) return &each;
        }
        return nullptr;
    }

    void vote_on_slots() {
        Cursor now{current_};
        std::vector<Cursor> cursors;
        cursors.reserve(opinions_.size());
        for (const Opinion* each : opinions_) cursors.emplace_back(each->layout);
        std::vector<Key> said(opinions_.size());
        for (int first = 0, last = 0; first < hash_slots; first = last + 1) {
            last = hash_slots - 1;
            const Key before = now.master_of(first, last);
            for (std::size_t i = 0; i < cursors.size(); ++i) said[i] = cursors[i].master_of(first, last);
            const Key& master = master_after(before, said);
            if (!master.empty())
                result.append(static_cast<std::uint16_t>(first), static_cast<std::uint16_t>(last), master);
        }
    }

    [[nodiscard]] const Key& master_after(const Key& before, const std::vector<Key>& said) {
        if (const Key* agreed = said_twice(said)) return *agreed;
        if (said.size() == 1 && said.front() == before) return before;
        for (const Key& each : said) {
            if (each == before || each.empty() || lone_ == Lone::nothing) continue;
            const Layout::Member* known = current_.find(each);
            if (!before.empty() && known != nullptr && known->follows == before && is_promoted(each, said))
                return each;
            if (lone_ == Lone::anything && (before.empty() || said.size() == 1)) return each;
        }
        is_settled = false;
        return before;
    }

    /// Against a contradiction only the replica's own word counts. Another node may be older than its demotion.
    [[nodiscard]] bool is_promoted(const Key& replica, const std::vector<Key>& said) const {
        if (said.size() == 1) return true;
        for (std::size_t i = 0; i < said.size(); ++i) {
            if (said[i] == replica && opinions_[i]->witness == replica) return true;
        }
        return false;
    }

    void add_replicas(const Layout& layout) {
        for (const auto& [key, each] : layout.members) {
            const Layout::Member* master = result.find(each.follows);
            if (master != nullptr && master->is_master()) add(key, each.follows);
        }
    }

    /// Does nothing if the node has been added.
    void add(const Key& key, const Key& follows) {
        if (result.find(key) != nullptr) return;
        const Layout::Member* known = current_.find(key);
        Node node = known != nullptr ? known->node : Node{};
        std::vector<HostAndPort> said;
        for (const Opinion* opinion : opinions_) {
            const Layout::Member* member = opinion->layout.find(key);
            if (member == nullptr) continue;
            node.id = member->node.id;
            said.push_back(member->node.address);
        }
        node.address = address_after(node.address, said);
        result.members.try_emplace(key, Layout::Member{std::move(node), follows});
    }

    [[nodiscard]] HostAndPort address_after(const HostAndPort& before, const std::vector<HostAndPort>& said) {
        if (const HostAndPort* agreed = said_twice(said)) return *agreed;
        const auto other = std::ranges::find_if(said, [&](const HostAndPort& each) {
            return each != before && each.port != 0 && !is_failing_(each);
        });
        if (other == said.end()) return before;
        if (before.port == 0 || (lone_ != Lone::nothing && is_failing_(before))) return *other;
        is_settled = false;
        return before;
    }

    const Layout& current_;
    const std::vector<const Opinion*> opinions_;
    const Lone lone_;
    const IsFailing& is_failing_;
};

}  // namespace kunci::detail::cluster
