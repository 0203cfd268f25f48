#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/cluster/slot_ranges.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace kunci::cluster {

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

    /// A slot that nobody has goes to the master of the lowest slot. That one says why, or knows better.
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

    /// Returns the place of `master`, and gives it one if it has none. Returns `nowhere` if all are taken.
    [[nodiscard]] Place place_for(const HostAndPort& master) {
        auto found =
            std::ranges::find_if(places_, [&](const auto& each) { return each && each->address == master; });
        if (found == places_.end()) {
            found = std::find_if(places_.begin() + 1, places_.end(), [](const auto& each) { return !each; });
            if (found == places_.end() && places_.size() == most_places) return nowhere;
            if (found == places_.end()) found = places_.emplace(found);
            *found = Master{master};
        }
        return static_cast<Place>(found - places_.begin());
    }

    /// Records that the master at `place` has `slot`. REQUIRES: there is a master at `place`.
    void note_moved(std::uint16_t slot, Place place) noexcept {
        owners_[slot] = place;
        places_[place]->had_slots = true;
    }

    /// Replaces the table. Returns the places whose masters had slots, and have none now. New masters may have
    /// taken those places already. A master that is importing its first slot keeps its place.
    /// REQUIRES: `ranges` is not empty.
    [[nodiscard]] std::vector<Place> replace(const std::vector<SlotRange>& ranges) {
        std::vector<Place> left = masters();
        std::erase_if(left, [&](Place each) {
            return std::ranges::find(ranges, places_[each]->address, &SlotRange::master) != ranges.end();
        });
        for (const Place each : left) places_[each].reset();
        std::ranges::fill(owners_, nowhere);
        for (const SlotRange& range : ranges) {
            const Place place = place_for(range.master);
            if (place == nowhere) continue;
            std::fill(owners_.begin() + range.first, owners_.begin() + range.last + 1, place);
            places_[place]->had_slots = true;
        }
        const auto lowest = std::ranges::find_if(owners_, [](Place each) { return each != nowhere; });
        first_ = lowest != owners_.end() ? *lowest : nowhere;
        return left;
    }

    friend bool operator==(const SlotTable&, const SlotTable&) = default;

  private:
    struct Master {
        HostAndPort address;
        bool had_slots = false;
        friend bool operator==(const Master&, const Master&) = default;
    };

    std::vector<Place> owners_ = std::vector<Place>(kunci::detail::hash_slots, nowhere);  // by slot
    std::vector<std::optional<Master>> places_ = std::vector<std::optional<Master>>(1);
    Place first_ = nowhere;  // the owner of the lowest slot that has one
};

}  // namespace kunci::cluster
