#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// Decides when the first waiter of a Redlock tries all nodes, though the node of the queue is taken. Value type.
///
/// The key there may be a leftover, with a quorum free. A try that every node refuses writes nothing. Any other
/// must be given back, and the waiter joins again under a new name. So those tries become rarer, as long as they
/// show that the key is no leftover.
class QuorumTries {
  public:
    /// Call after each poll of the queue. `holder`: a digest of the token there, or 0 in a gap or a reservation.
    /// `may_be_emptying`: a reader waits for a group. It would take the other nodes in the gap that follows.
    void note_holder(std::int64_t holder, TimePoint now, bool may_be_emptying = false) {
        if (std::exchange(holder_, holder) == holder) return;
        pause_ = Duration::zero();
        due_at_ = saturating_add(now, may_be_emptying ? time_to_empty : time_to_claim);
    }

    /// Call after each such try: whether the holder of the queue's node has refused it on a quorum.
    void note_result(bool holder_has_quorum) { holder_has_quorum_ = holder_has_quorum; }

    /// Call when such a try must be given back. `at`: when it began.
    void note_cost(TimePoint at) {
        pause_ =
            holder_has_quorum_ ? std::clamp(2 * pause_, shortest_pause, longest_pause) : Duration::zero();
        due_at_ = saturating_add(at, pause_);
    }

    /// `holder_ttl`: of the key on the queue's node, if it has one.
    [[nodiscard]] bool is_due(std::optional<Duration> holder_ttl, TimePoint now) const {
        return holder_ != 0 && now >= due_at_ && !(holder_ttl && *holder_ttl < worth_awaiting);
    }

  private:
    // A new holder may still be claiming the other nodes.
    static constexpr Duration time_to_claim = std::chrono::milliseconds{10};
    // A group takes up to 0.9 s to empty before a gap.
    static constexpr Duration time_to_empty = std::chrono::seconds{1};
    // The keys of one holder expire at slightly different times. A winner should get the queue's node, too.
    static constexpr Duration worth_awaiting = std::chrono::milliseconds{40};
    static constexpr Duration shortest_pause = std::chrono::milliseconds{100};
    static constexpr Duration longest_pause = std::chrono::seconds{30};

    std::int64_t holder_ = 0;
    bool holder_has_quorum_ = false;
    Duration pause_{0};
    TimePoint due_at_;
};

}  // namespace kunci::protocol
