#pragma once

#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>

namespace kunci::detail::protocol {

/// Estimates how many callers of a `Line` may claim without a turn. An ordinary lock has one permit, which is free after
/// a release of this client that has found no queue. A wrong guess costs a claim or a round trip. Value type.
///
/// Permits that were taken together become free together, and the nearest client would get them all again. So a line
/// that knows of *rivals*, which are other waiting clients, begins each turn with only its share.
class FreePermits {
  public:
    [[nodiscard]] std::int64_t count() const { return count_; }
    [[nodiscard]] bool any() const { return count_ > 0; }
    void set(std::int64_t count) { count_ = count; }
    void take_one() { count_ = std::max<std::int64_t>(count_ - 1, 0); }

    struct Grant {
        std::int64_t left;  ///< As the server has said.
        TimePoint sent_at;
        bool was_turn;
    };

    /// `in_flight`: the line's other claims.
    void note_grant(const Grant& grant, std::int64_t in_flight, TimePoint now) {
        // Threads report overlapping claims in any order. The one that has found the fewest was the last.
        const bool is_new = grant.sent_at >= reported_at_;
        if (is_new) reported_at_ = now;
        reported_ = is_new ? grant.left : std::min(reported_, grant.left);
        if (grant.was_turn && now < has_rivals_until_) reported_ -= reported_ / (rivals_ + 1) * rivals_;
        if (grant.was_turn) hand_overs_ = 0;
        count_ = std::max<std::int64_t>(reported_ - in_flight, 0);
    }

    /// Call when a release of this client has found nobody in the queue. Rivals are out of it while they claim.
    void note_release(std::int64_t limit, TimePoint now) {
        if (count_ < limit && now >= has_rivals_until_) ++count_;
    }

    /// Call when a release of this client has given its permit to the queue. One of those goes to the line's own entry.
    void note_hand_over(bool has_entry, TimePoint now) {
        if (++hand_overs_ == 1 && has_entry) return;
        rivals_ = hand_overs_ - (has_entry ? 1 : 0);
        has_rivals_until_ = saturating_add(now, times::rivals_return_in);
    }

  private:
    std::int64_t count_ = 0;
    std::int64_t reported_ = 0;
    TimePoint reported_at_ = TimePoint::min();
    std::int64_t hand_overs_ = 0;  // since the line's last turn
    std::int64_t rivals_ = 0;
    TimePoint has_rivals_until_ = TimePoint::min();
};

}  // namespace kunci::detail::protocol
