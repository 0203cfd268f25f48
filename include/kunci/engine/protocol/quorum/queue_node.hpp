#pragma once

#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <optional>
#include <tuple>
#include <vector>

namespace kunci::detail::protocol {

/// Says which node of a Redlock has the queue. That is the working node with the lowest address, so that all clients
/// choose the same. Clients that choose differently still exclude each other, but hand over slowly. Thread-safe.
///
/// A client has one for its subscription, and one for its tries and releases. A reader's try must not await a node that
/// has just failed it, while the subscription bears some `PollTimeouts` first.
class QueueNode {
  public:
    explicit QueueNode(const Addresses& addresses) {
        for (NodeIndex node = 0; node < addresses.size(); ++node) nodes_.push_back(node);
        std::ranges::sort(nodes_, {}, [&](const NodeIndex& node) { return std::tie(addresses[node], node); });
    }

    [[nodiscard]] bool has_choice() const { return nodes_.size() > 1; }
    [[nodiscard]] NodeIndex first() const { return nodes_.front(); }
    /// The first node that has not been left. Without one, the first of all.
    [[nodiscard]] NodeIndex current() const {
        const NodeSet left = left_.load(std::memory_order_relaxed);
        const auto found = std::ranges::find_if(nodes_, [&](NodeIndex node) { return !left.has(node); });
        return found != nodes_.end() ? *found : first();
    }

    void leave(NodeIndex node) {
        left_.store(left_.load(std::memory_order_relaxed) | NodeSet::of(node), std::memory_order_relaxed);
    }
    void return_to_first() { left_.store({}, std::memory_order_relaxed); }

    /// The same as `current`, but the stay ends by itself after a `note_failure`.
    [[nodiscard]] NodeIndex at(TimePoint now) const { return stays_at(now) ? current() : first(); }

    /// Call when that node has given no vote to a try that was sent `at`.
    void note_failure(NodeIndex node, TimePoint at) {
        if (!stays_at(at)) {
            return_to_first();
            until_.store(saturating_add(at, times::stay_on_later_node), std::memory_order_relaxed);
        }
        leave(node);
    }

  private:
    [[nodiscard]] bool stays_at(TimePoint now) const { return now < until_.load(std::memory_order_relaxed); }

    std::vector<NodeIndex> nodes_;  // by address; they never change
    // Relaxed: an old value costs a wait for a node that hangs, or lets one reader pass the queue.
    std::atomic<NodeSet> left_{};
    std::atomic<TimePoint> until_{TimePoint::min()};
};

/// Judges whether timeouts are a reason to leave the node of a Redlock's queue. Value type.
///
/// A client stays through a few short stalls. Only some clients meet those, and they would have a queue of their own.
class PollTimeouts {
  public:
    /// For a node that the client has left before. A first timeout soon after `now` is enough.
    [[nodiscard]] static PollTimeouts after_return(TimePoint now) {
        PollTimeouts timeouts;
        timeouts.recur_since_ = now - times::longest_recurring_stalls;
        timeouts.last_at_ = now;
        return timeouts;
    }

    /// `at`: when a poll has had a reply. A message does not count, since a node that is far too slow sends those too.
    void note_answer(TimePoint at) {
        if (silent_since_ && at >= *silent_since_) silent_since_.reset();
    }

    /// Returns true if the client must leave. `were_others_prompt`: see `QueueTrouble`.
    [[nodiscard]] bool note_timeout(bool were_others_prompt, TimePoint now) {
        if (!silent_since_) silent_since_ = now;
        if (now - *silent_since_ >= times::longest_poll_silence) return true;
        if (!were_others_prompt) return false;  // the node may only be the last to end a stall of all
        if (now > saturating_add(last_at_, times::break_between_stalls)) recur_since_ = now;
        last_at_ = now;
        return now - recur_since_ >= times::longest_recurring_stalls;
    }

  private:
    std::optional<TimePoint> silent_since_;  // the first timeout that no reply has followed
    TimePoint recur_since_;
    TimePoint last_at_ = TimePoint::min();
};

}  // namespace kunci::detail::protocol
