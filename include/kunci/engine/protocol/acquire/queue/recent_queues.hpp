#pragma once

#include <kunci/engine/protocol/acquire/lock_notes.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstdint>
#include <optional>
#include <string_view>

namespace kunci::detail::protocol {

/// Sorts before every ticket that the server gives.
inline constexpr std::int64_t first_ticket = 1;

/// What a wait knows of the queue in which it starts.
struct RecentQueue {
    std::int64_t ticket;  ///< The position that an earlier wait has not used, or 0.
    Duration away_for;    ///< Since the client has left the queue.
};

/// Remembers the locks whose queue a client has just left, by a hand-over or at the end of a wait. The next wait
/// for such a lock starts in the queue. A try would be refused, or would overtake the others in a gap. Thread-safe.
///
/// A lock that is forgotten, or mistaken for another, costs one command or one position.
class RecentQueues {
  public:
    /// `ticket`: see `RecentQueue`.
    void note(std::string_view key, std::int64_t ticket, TimePoint now) {
        auto* note = notes_.find(key, now);
        if (note != nullptr && ticket == 0) ticket = note->ticket;
        if (note == nullptr) {
            note = &notes_.oldest_for(key);
            note->turn_until = TimePoint::min();
        }
        note->ticket = ticket;
        note->hand_overs_left = hand_overs_of_a_note;
        notes_.keep(*note, key, saturating_add(now, times::recent_queue));
    }

    /// Returns each note of `key` once. Two waits with one ticket could pass it to and fro for ever.
    [[nodiscard]] std::optional<RecentQueue> take(std::string_view key, TimePoint now) {
        auto* note = notes_.find(key, now);
        if (note == nullptr) return std::nullopt;
        const std::int64_t ticket = note->ticket;
        const TimePoint until = notes_.drop(*note);
        if (now >= until) return std::nullopt;
        return RecentQueue{ticket, times::recent_queue - (until - now)};
    }

    /// Call after each release of a Redlock. `node`: where it gives a waiter its turn, if anybody waits. That is assumed
    /// for the first releases after a note.
    void note_release(std::string_view key, std::optional<NodeIndex> node, TimePoint now) {
        auto* note = notes_.find(key, now);
        if (note == nullptr) return;
        const bool hands_over = node && note->hand_overs_left > 0;
        if (hands_over) {
            --note->hand_overs_left;
            note->node_of_turn = *node;
        }
        note->turn_until = hands_over ? saturating_add(now, times::usual_reservation) : TimePoint::min();
    }

    /// Returns the node of a hand-over whose waiter may not have claimed its turn yet.
    [[nodiscard]] std::optional<NodeIndex> node_of_hand_over(std::string_view key, TimePoint now) {
        const auto* note = notes_.find(key, now);
        if (note == nullptr || now >= note->turn_until.load()) return std::nullopt;
        return note->node_of_turn.load();
    }

  private:
    struct Fields {
        std::atomic<std::int64_t> ticket{0};
        std::atomic<int> hand_overs_left{0};
        std::atomic<NodeIndex> node_of_turn{0};
        std::atomic<TimePoint> turn_until{TimePoint::min()};
    };

    // The first may leave a gap, and only the second give a turn.
    static constexpr int hand_overs_of_a_note = 2;

    LockNotes<Fields, 64> notes_;
};

}  // namespace kunci::detail::protocol
