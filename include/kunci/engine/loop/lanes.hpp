#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/client/admission.hpp>
#include <kunci/time.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

namespace kunci::detail::loop {

/// Holds back the operations whose next command has no room in its `protocol::Lane`. They go on in the order of
/// their arrival, as far as `protocol::Admission` has room for them.
class Lanes {
    struct State;

  public:
    /// The place of one runner.
    class Place {
      public:
        /// Both references must outlive the place.
        Place(Lanes& lanes, Runner& runner, protocol::Lane lane)
            : lanes_{lanes}, runner_{runner}, lane_{lane}, arrival_{++lanes.arrivals_} {}
        Place(const Place&) = delete;
        Place& operator=(const Place&) = delete;
        ~Place() { leave(); }

        /// Returns false if the command has to wait. The runner is then signalled when it has room.
        [[nodiscard]] bool may_send() {
            if (std::exchange(is_called_, false)) return true;
            if (is_queued_) return false;
            if (lanes_.has_room(lane_) && lanes_.find_next() == nullptr) return true;
            if (lane_ == protocol::Lane::polls) arrival_ = ++lanes_.arrivals_;  // each poll is a new arrival
            state().queue.emplace(arrival_, this);
            ++lanes_.queued_;
            is_queued_ = true;
            return false;
        }

        /// Stops waiting for room. A later `may_send` finds its old rank.
        void leave() noexcept {
            is_called_ = false;
            if (std::exchange(is_queued_, false)) lanes_.queued_ -= state().queue.erase(arrival_);
        }

        /// Call when the runner begins to await outcomes, and when it ends that.
        void note_awaiting(bool awaits) noexcept {
            for (std::size_t* count : {&lanes_.awaiting_, &state().awaiting}) awaits ? ++*count : --*count;
        }

        [[nodiscard]] std::uint64_t arrival() const { return arrival_; }
        [[nodiscard]] protocol::Lane lane() const { return lane_; }
        /// REQUIRES: the runner awaits no outcome.
        void change_to(protocol::Lane lane) {
            KUNCI_ASSERT(!is_queued_ || lane == lane_);
            lane_ = lane;
        }

      private:
        friend Lanes;

        [[nodiscard]] State& state() const { return lanes_.of_lane_[static_cast<std::size_t>(lane_)]; }

        Lanes& lanes_;
        Runner& runner_;
        protocol::Lane lane_;
        bool is_queued_ = false;
        bool is_called_ = false;
        std::uint64_t arrival_;
    };

    /// `timeout`: for one command.
    Lanes(std::size_t nodes, Duration timeout) : admission{nodes, timeout} {}

    /// Signals the oldest runner that has room now. Returns false if there is none.
    [[nodiscard]] bool call_next() noexcept {
        Place* const next = find_next();
        if (next == nullptr) return false;
        next->leave();
        next->is_called_ = true;
        next->runner_.signal();
        return true;
    }

    /// How many runners of all lanes await an outcome.
    [[nodiscard]] std::size_t awaiting() const { return awaiting_; }

    protocol::Admission admission;

  private:
    struct State {
        std::map<std::uint64_t, Place*> queue;  // by arrival
        std::size_t awaiting = 0;
    };

    [[nodiscard]] bool has_room(protocol::Lane lane) const {
        return admission.allows_another(of_lane_[static_cast<std::size_t>(lane)].awaiting);
    }

    [[nodiscard]] Place* find_next() const {
        if (queued_ == 0) return nullptr;
        Place* oldest = nullptr;
        for (const State& each : of_lane_) {
            if (each.queue.empty() || !admission.allows_another(each.awaiting)) continue;
            Place* const first = each.queue.begin()->second;
            if (oldest == nullptr || first->arrival_ < oldest->arrival_) oldest = first;
        }
        return oldest;
    }

    std::array<State, protocol::lanes> of_lane_;
    std::size_t awaiting_ = 0;
    std::size_t queued_ = 0;
    std::uint64_t arrivals_ = 0;
};

}  // namespace kunci::detail::loop
