#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <tuple>
#include <utility>

namespace kunci::detail::protocol {

/// Whether `lease` has an unanswered release, and keys that may keep the lock from other clients.
[[nodiscard]] inline bool blocks_others(const Lease& lease) {
    return !lease.only_follow_ups() && lease.may_lock_others_out();
}

/// The leases of a `ReleaseQueue`, in the order of their due times. Follow-ups have an order of their own, because they
/// are paced. It never allocates, and a lease keeps its address. Not thread-safe.
class ReleaseSchedule {
  public:
    struct Position {
        std::uint64_t number;  ///< Unique. Of two leases that are due together, the lower number goes first.
        TimePoint due = TimePoint::min();
        // What the lease said when it was last scheduled:
        bool only_follow_ups = false;
        bool blocks_others = false;
        NodeSet unreleased = {};
        NodeSet precautions = {};

        friend bool operator<(const Position& a, const Position& b) {
            return std::tie(a.only_follow_ups, a.due, a.number) <
                   std::tie(b.only_follow_ups, b.due, b.number);
        }
    };
    using Leases = std::map<Position, Lease>;
    using Entry = Leases::value_type;

    [[nodiscard]] bool empty() const { return leases_.empty(); }
    [[nodiscard]] std::size_t size() const { return leases_.size(); }
    [[nodiscard]] bool any_blocks_others() const { return blocking_ != 0; }
    /// How many leases may have a key on `node`, whose release it has yet to answer.
    [[nodiscard]] std::size_t unreleased_on(NodeIndex node) const { return unreleased_[node]; }
    /// See `Lease::nodes_of_precaution`.
    [[nodiscard]] std::size_t precautions_on(NodeIndex node) const { return precautions_[node]; }

    /// Takes the first lease out of `from`.
    Entry& take(Leases& from, TimePoint due) noexcept {
        KUNCI_ASSERT(!from.empty());
        const Position position = position_of(*from.begin(), due);
        return insert(from.extract(from.begin()), position);
    }

    /// Call after each change of the lease.
    void reschedule(Entry& entry, TimePoint due) noexcept {
        const Position position = position_of(entry, due);
        insert(extract(entry), position);
    }

    void move_to(Leases& to, Entry& entry) noexcept { to.insert(extract(entry)); }

    void clear() noexcept {
        leases_.clear();
        blocking_ = 0;
        unreleased_ = precautions_ = {};
    }

    /// Returns null if no lease is due at `now`. Follow-up releases go last, and not before `follow_ups_from`.
    [[nodiscard]] Entry* first_due(TimePoint now, TimePoint follow_ups_from) {
        const auto first = leases_.begin();
        if (first != leases_.end() && !first->first.only_follow_ups && first->first.due <= now)
            return &*first;
        const auto follow_up = leases_.lower_bound(before_follow_ups());
        return follow_up != leases_.end() && std::max(follow_up->first.due, follow_ups_from) <= now
                   ? &*follow_up
                   : nullptr;
    }

    /// The earliest time at which `first_due` returns a lease.
    [[nodiscard]] TimePoint due_at(TimePoint follow_ups_from) const {
        const auto follow_up = leases_.lower_bound(before_follow_ups());
        const TimePoint of_release =
            follow_up != leases_.begin() ? leases_.begin()->first.due : TimePoint::max();
        if (follow_up == leases_.end()) return of_release;
        return std::min(of_release, std::max(follow_up->first.due, follow_ups_from));
    }

  private:
    [[nodiscard]] static Position before_follow_ups() { return {.number = 0, .only_follow_ups = true}; }
    [[nodiscard]] static Position position_of(const Entry& entry, TimePoint due) {
        const Lease& lease = entry.second;
        return {entry.first.number,       due,
                lease.only_follow_ups(),  blocks_others(lease),
                lease.unreleased_nodes(), lease.nodes_of_precaution()};
    }

    Entry& insert(Leases::node_type node, const Position& position) noexcept {
        KUNCI_ASSERT(!leases_.contains(position));
        KUNCI_ASSERT(!node.empty());
        if (position.blocks_others) ++blocking_;
        for (NodeIndex index = 0; index < node.mapped().terms().nodes; ++index) {
            if (position.unreleased.has(index)) ++unreleased_[index];
            if (position.precautions.has(index)) ++precautions_[index];
        }
        node.key() = position;
        return *leases_.insert(leases_.end(), std::move(node));
    }

    [[nodiscard]] Leases::node_type extract(const Entry& entry) noexcept {
        const auto found = leases_.find(entry.first);
        KUNCI_ASSERT(found != leases_.end());
        if (entry.first.blocks_others) --blocking_;
        for (NodeIndex index = 0; index < entry.second.terms().nodes; ++index) {
            if (entry.first.unreleased.has(index)) --unreleased_[index];
            if (entry.first.precautions.has(index)) --precautions_[index];
        }
        return leases_.extract(found);
    }

    Leases leases_;
    std::size_t blocking_ = 0;  // the number of positions with `blocks_others`
    // For each node, the number of positions that have it in the set of the same name.
    std::array<std::size_t, NodeSet::capacity> unreleased_{};
    std::array<std::size_t, NodeSet::capacity> precautions_{};
};

}  // namespace kunci::detail::protocol
