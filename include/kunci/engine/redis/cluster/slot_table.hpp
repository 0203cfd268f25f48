#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/slot_owner.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/slot_ranges.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace kunci::detail::cluster {

/// The number of a master in a `SlotTable`. When a master leaves, the next new one takes its place. So what is
/// kept for each place never has to be destroyed, and does not grow with failovers.
using Place = std::uint16_t;
/// The place that never has a master. Commands wait there for the first table.
inline constexpr Place nowhere = 0;
/// Twice the 1000 masters that a cluster is made for.
inline constexpr std::size_t most_places = 2048;

/// The routing table: which master has which slot. It uses no clock, thread or socket. Value type.
class SlotTable {
  public:
    [[nodiscard]] bool is_known() const noexcept { return first_ != nowhere; }

    /// A slot whose master is unknown goes to the master of the lowest slot. That one says why, or knows better.
    [[nodiscard]] Place place_of(std::uint16_t slot) const noexcept {
        return owners_[slot] != nowhere ? owners_[slot] : first_;
    }

    /// Null if the place is free.
    [[nodiscard]] const HostAndPort* master_at(Place place) const noexcept {
        return place < places_.size() && places_[place] ? &places_[place]->address : nullptr;
    }

    /// The places of the masters that have slots, in ascending order.
    [[nodiscard]] std::vector<Place> masters() const {
        std::vector<Place> found;
        for (std::size_t i = 0; i < places_.size(); ++i) {
            if (places_[i] && places_[i]->had_slots) found.push_back(static_cast<Place>(i));
        }
        return found;
    }

    /// Returns each master once, and each run of slots without one, in the order of their first slots.
    [[nodiscard]] std::vector<SlotOwner> slot_owners() const {
        std::vector<SlotOwner> found;
        std::vector<bool> is_found(places_.size());
        for (std::uint16_t first = 0, end = 0; first < hash_slots; first = end) {
            const Place place = owners_[first];
            while (end < hash_slots && owners_[end] == place) ++end;
            const HostAndPort* master = master_at(place);
            if (master != nullptr && is_found[place]) continue;
            is_found[place] = true;
            found.push_back({.can_fail_over = true,
                             .is_in_cluster = true,
                             .first_slot = first,
                             .last_slot = static_cast<std::uint16_t>(end - 1),
                             .address = master != nullptr ? master->text() : ""});
        }
        return found;
    }

    /// Returns the place of `master`, and gives it one if it has none. Returns `nowhere` if all are taken.
    [[nodiscard]] Place place_for(const HostAndPort& master) {
        const auto found =
            std::ranges::find_if(places_, [&](const auto& each) { return each && each->address == master; });
        if (found != places_.end()) return static_cast<Place>(found - places_.begin());
        const Place place = free_place_after(nowhere);
        if (place != nowhere) places_[place] = Master{master};
        return place;
    }

    /// Records that the master at `place` has `slot`.
    void note_moved(std::uint16_t slot, Place place, TimePoint now) {
        KUNCI_ASSERT(master_at(place) != nullptr);
        moved_at_.insert_or_assign(slot, now);
        owners_[slot] = place;
        places_[place]->had_slots = true;
    }

    /// Whether a MOVED has changed the table, and no layout has said the same yet.
    [[nodiscard]] bool has_moves() const noexcept { return !moved_at_.empty(); }

    /// Replaces the table. Returns the places whose masters had slots, and have none now. New masters may have
    /// taken those places already. A master that is importing its first slot keeps its place.
    [[nodiscard]] std::vector<Place> replace(const Layout& layout, TimePoint now) {
        std::vector<Place> left = clear_places(layout, now);
        std::map<Layout::Key, Place> place_by_key = give_places(layout);
        std::vector<Place> owners(hash_slots, nowhere);
        for (const Layout::Span& each : layout.spans)
            std::fill(owners.begin() + each.first, owners.begin() + each.last + 1, place_by_key[each.master]);
        std::erase_if(moved_at_, [&](const auto& each) { return owners[each.first] == owners_[each.first]; });
        for (const auto& [slot, at] : moved_at_) owners[slot] = owners_[slot];
        owners_.swap(owners);
        const auto lowest = std::ranges::find_if(owners_, [](Place each) { return each != nowhere; });
        first_ = lowest != owners_.end() ? *lowest : nowhere;
        return left;
    }

    friend bool operator==(const SlotTable&, const SlotTable&) = default;

  private:
    /// A MOVED outlasts layouts that contradict it for this long, because other nodes learn of it later.
    static constexpr Duration moves_last = std::chrono::seconds{1};

    struct Master {
        HostAndPort address;
        std::string id = {};  // empty if only a redirect has named it
        bool had_slots = false;
        friend bool operator==(const Master&, const Master&) = default;
    };

    /// Frees the places of the masters that have left, and returns them.
    [[nodiscard]] std::vector<Place> clear_places(const Layout& layout, TimePoint now) {
        std::map<std::string, const Node*> by_address;
        for (const auto& [key, each] : layout.members) {
            if (each.is_master()) by_address.try_emplace(each.node.address.text(), &each.node);
        }
        std::erase_if(moved_at_, [now](const auto& each) { return now - each.second >= moves_last; });
        std::vector<bool> is_moved_to(places_.size());
        for (const auto& [slot, at] : moved_at_) is_moved_to[owners_[slot]] = true;
        std::vector<Place> left = masters();
        std::erase_if(left, [&](Place each) {
            const Master& master = *places_[each];
            const auto found = by_address.find(master.address.text());
            if (found == by_address.end()) return static_cast<bool>(is_moved_to[each]);
            return master.id.empty() || master.id == found->second->id;
        });
        for (const Place each : left) places_[each].reset();
        std::erase_if(moved_at_, [this](const auto& each) { return !places_[owners_[each.first]]; });
        return left;
    }

    /// Returns the place of each master that has an address.
    [[nodiscard]] std::map<Layout::Key, Place> give_places(const Layout& layout) {
        std::map<std::string, Place> known;
        for (std::size_t i = 0; i < places_.size(); ++i) {
            if (places_[i]) known.try_emplace(places_[i]->address.text(), static_cast<Place>(i));
        }
        std::map<Layout::Key, Place> given;
        Place free = nowhere;
        for (const auto& [key, each] : layout.members) {
            if (!each.is_master() || !each.node.has_address()) continue;
            const auto [entry, is_new] = known.try_emplace(each.node.address.text());
            if (is_new) entry->second = free = free_place_after(free);
            if (entry->second == nowhere) continue;
            places_[entry->second] = Master{each.node.address, each.node.id, true};
            given.try_emplace(key, entry->second);
        }
        return given;
    }

    /// Returns `nowhere` if all are taken.
    [[nodiscard]] Place free_place_after(Place place) {
        const auto found =
            std::find_if(places_.begin() + place + 1, places_.end(), [](const auto& each) { return !each; });
        const auto index = static_cast<std::size_t>(found - places_.begin());
        if (index == most_places) return nowhere;
        if (index == places_.size()) places_.emplace_back();
        return static_cast<Place>(index);
    }

    std::vector<Place> owners_ = std::vector<Place>(hash_slots, nowhere);  // by slot
    std::vector<std::optional<Master>> places_ = std::vector<std::optional<Master>>(1);
    std::map<std::uint16_t, TimePoint> moved_at_;  // by slot
    Place first_ = nowhere;                        // the owner of the lowest slot that has one
};

}  // namespace kunci::detail::cluster
