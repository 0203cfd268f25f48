#pragma once

#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>

namespace kunci::detail::protocol {

/// Decides whether a line sends a `ClaimAhead`. Only a line that would have gained by one in its last turn pays for it.
/// Value type.
class ClaimPlan {
  public:
    /// `is_hot`: as the last line of this lock has left it.
    explicit ClaimPlan(bool is_hot) : is_hot_{is_hot} {}

    [[nodiscard]] bool is_hot() const { return is_hot_; }
    /// Whether the user lacks the right to the key of the claim.
    [[nodiscard]] bool is_denied() const { return is_denied_; }
    /// A grant that not every caller can take over might cost the line its turn.
    [[nodiscard]] bool suits_all_callers() const { return hash_of_claims_ != 0; }
    [[nodiscard]] bool claims_ahead() const { return is_hot_ && !is_denied_ && suits_all_callers(); }

    /// `hash`: see `Caller::hash_of_claims`.
    void note_caller(std::size_t hash, bool is_alone) {
        hash_of_claims_ = is_alone || hash == hash_of_claims_ ? hash : 0;
    }
    void note_denial() { is_denied_ = true; }

    /// Call when the line has learnt whether it was first `at` that time. Its turn has not come then.
    void note_position(bool is_first, TimePoint at) {
        first_since_ = is_first ? std::min(first_since_, at) : never;
        turn_at_ = never;
    }
    /// Call for the message of a turn.
    void note_turn(TimePoint now) { turn_at_ = std::min(turn_at_, now); }

    /// Call when the line claims in its turn.
    void note_claim(Duration round_trip, TimePoint now) {
        const TimePoint turn_at = std::min(turn_at_, now);
        // A waiter that is farther away than the holders sends its claim too late, and must then await that poll.
        is_hot_ = first_since_ <= turn_at - round_trip / 2 && turn_at - first_since_ <= times::claim_ahead;
        first_since_ = turn_at_ = never;
    }

  private:
    static constexpr TimePoint never = TimePoint::max();

    TimePoint first_since_ = never;
    TimePoint turn_at_ = never;
    std::size_t hash_of_claims_ = 0;  // that of all who have joined, or 0
    bool is_hot_;
    bool is_denied_ = false;
};

}  // namespace kunci::detail::protocol
