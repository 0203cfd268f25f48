#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_findings.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/release/owed_release.hpp>
#include <kunci/engine/protocol/release/release_queue.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// The releases that a client still owes: a `ReleaseQueue` for each node, so that no node delays another. It is driven
/// like a `Lease`, and uses no clock, thread or socket. Not thread-safe.
///
/// Every lease that may have left a key ends here: after a failed or interrupted acquire, a failed round, a
/// release, a loss, or the end of its guard. `Lease::owes_a_release` is the one rule for all of them.
///
/// Only a recall takes a path of its own (`Request::recall`), because only the connection knows the stream on which the
/// acquire went. The lease still comes here, because a recall gets no reply.
class OwedReleases {
  public:
    /// A node that has stalled gets no more acquires from this backlog on, and any other from `ReleaseQueue::most`.
    static constexpr std::size_t most_for_stalled_node = 1000;

    /// `timeout`: for one command.
    OwedReleases(std::size_t nodes, Duration timeout) : timeout_{timeout} {
        KUNCI_ASSERT(timeout == background_timeout(timeout));
        queues_.reserve(nodes);
        while (queues_.size() < nodes) queues_.emplace_back(nodes > 1, timeout);
    }
    OwedReleases(const OwedReleases&) = delete;
    OwedReleases& operator=(const OwedReleases&) = delete;

    /// Takes over a lease. If it throws `std::bad_alloc`, only some nodes may have got their release.
    void add(Lease&& lease, HolderIs holder, TimePoint now) {
        KUNCI_ASSERT(lease.owes_a_release(holder));
        KUNCI_ASSERT(lease.terms().nodes == queues_.size());
        lease.release_in_background(holder, now);
        const NodeSet nodes = nodes_to_release(lease);
        if (is_duplicate(lease, nodes, now)) return;
        const auto owed = std::make_shared<OwedLease>(OwedLease{
            std::string{lease.key().view()}, std::string{lease.token()}, lease.terms(), lease.taken_until(),
            now, ++additions_, lease.may_free_the_lock() && !only_leaves_queue(lease), blocking_});
        for (NodeIndex node = 0; node < queues_.size(); ++node) {
            if (!nodes.has(node)) continue;
            OwedRelease release{owed, node, lease.nodes()[node]};
            if (is_stopping()) release.make_last(now, stop_by_);
            queues_[node].add(std::move(release));
        }
    }

    /// How many releases are owed, on all nodes.
    [[nodiscard]] std::size_t size() const {
        std::size_t sum = 0;
        for (const ReleaseQueue& queue : queues_) sum += queue.size();
        return sum;
    }
    /// How many leases have ever been added.
    [[nodiscard]] std::uint64_t additions() const { return additions_; }

    /// Returns the nodes that have yet to answer a release of `key`, of the first `additions` leases.
    [[nodiscard]] NodeSet owed_on(std::string_view key, std::uint64_t additions = UINT64_MAX) const {
        const auto counts = [additions](const OwedLease& lease) { return lease.number <= additions; };
        NodeSet nodes;
        for (NodeIndex node = 0; node < queues_.size(); ++node) {
            if (queues_[node].any_unanswered(key, counts)) nodes.add(node);
        }
        return nodes;
    }

    /// Returns the digests of the tokens that may still keep a reader of `key` out of `node`.
    [[nodiscard]] std::vector<std::int64_t> writers_on(NodeIndex node, std::string_view key) const {
        std::vector<std::int64_t> digests;
        queues_[node].any_unanswered(key, [&](const OwedLease& lease) {
            if (!detail::is_shared(lease.token)) digests.push_back(scripts::holder_digest(lease.token));
            return false;
        });
        return digests;
    }

    /// Returns the nodes that should get no more acquires. A quorum goes on without them at full speed, and each acquire
    /// would add a release that must not be dropped. A node that answers is spared only if no quorum needs it.
    [[nodiscard]] NodeSet backlogged_nodes(TimePoint now) const {
        NodeSet stalled;
        NodeSet full;
        std::size_t healthy = 0;
        for (NodeIndex node = 0; node < queues_.size(); ++node) {
            const ReleaseQueue& queue = queues_[node];
            if (queue.has_stalled(now)) {
                if (queue.backlog() >= most_for_stalled_node) stalled.add(node);
            } else if (queue.backlog() >= ReleaseQueue::most) {
                full.add(node);
            } else {
                ++healthy;
            }
        }
        return healthy >= quorum_of(queues_.size()) ? stalled | full : stalled;
    }

    /// Whether the work is worth keeping a process alive. Follow-ups are not, nor are keys that lock nobody out.
    [[nodiscard]] bool is_urgent() const { return is_stopping() || blocking_ != 0; }
    /// When a reply has last freed a lock, or has shown that it is free.
    [[nodiscard]] TimePoint freed_at() const { return freed_at_; }

    /// See `ReleaseQueue::put_first`.
    void put_first(std::string_view key, NodeSet nodes, TimePoint now) {
        for (NodeIndex node = 0; node < queues_.size(); ++node) {
            if (nodes.has(node)) queues_[node].put_first(key, now);
        }
    }
    /// For a failover: the locks would stay taken on the new master for the rest of a pause.
    void retry_now(TimePoint now) noexcept {
        for (ReleaseQueue& queue : queues_) queue.retry_now(now);
    }
    /// Stops sparing the servers and the callers. For a client that is ending.
    void hurry() {
        for (ReleaseQueue& queue : queues_) queue.hurry();
    }

    /// Begins the last round, which ends one timeout after `at`, or by `latest` if that is sooner. But see
    /// `times::shortest_last_round`.
    void stop(TimePoint at, Deadline latest, TimePoint now) noexcept {
        KUNCI_ASSERT(!is_stopping());
        heard_at_ = std::max(heard_at_, at);
        stop_by_ = std::min(saturating_add(at, timeout_),
                            std::max(latest, saturating_add(at, times::shortest_last_round)));
        for (ReleaseQueue& queue : queues_) queue.begin_last_round(now, stop_by_);
    }
    [[nodiscard]] bool is_stopping() const { return stop_by_ != TimePoint::max(); }

    /// Drops all releases, so that their keys expire, and takes new ones as if it had never stopped.
    void clear() noexcept {
        for (ReleaseQueue& queue : queues_) queue.clear();
        KUNCI_ASSERT(blocking_ == 0);
        stop_by_ = TimePoint::max();
    }

    // ---- requests and outcomes -------------------------------------------------------------------------

    /// The nodes take turns, because the last round has no window, and little time.
    [[nodiscard]] std::optional<Request> next_request(TimePoint now) {
        for (std::size_t left = now < ends_at() ? queues_.size() : 0; left != 0; --left) {
            last_node_ = (last_node_ + 1) % queues_.size();
            if (auto request = queues_[last_node_].next_request(++last_id_, now)) return request;
        }
        return std::nullopt;
    }

    struct Progress {
        std::shared_ptr<const OwedLease> lease;
        bool may_be_free;
        bool has_failed;  ///< The next attempt comes after a pause.
    };

    [[nodiscard]] Progress on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome,
                                      TimePoint now) {
        const std::size_t blocking_before = blocking_;
        const auto [lease, result, was_follow_up] = queues_[node].on_outcome(id, outcome, now);
        if (outcome.has_reply()) heard_at_ = now;
        if (outcome.has_reply() && blocking_ < blocking_before) freed_at_ = now;
        // The lock may be free even if no reply has found a key: an earlier command that got no reply may have
        // released it.
        const bool is_last_answer =
            result == OwedRelease::Result::absent && !was_follow_up && lease->unanswered.empty();
        const bool is_free = result == OwedRelease::Result::released || is_last_answer;
        return {lease, is_free && lease->may_free_the_lock && !is_stopping(),
                result == OwedRelease::Result::failed};
    }

    [[nodiscard]] TimePoint wake_at() const {
        TimePoint wake = ends_at();
        for (const ReleaseQueue& queue : queues_) wake = std::min(wake, queue.wake_at());
        return wake;
    }

    [[nodiscard]] bool has_work(TimePoint now) const { return size() != 0 && now < ends_at(); }

    /// Only the end of the last round leaves requests without an outcome.
    void forget_requests() noexcept {
        KUNCI_ASSERT(is_stopping());
        for (ReleaseQueue& queue : queues_) queue.drop_requests();
    }

  private:
    /// Withheld acquires do not limit the releases that are only a precaution, so a full backlog takes no more of those.
    /// A likely key is never given up: it locks all clients out once other nodes fail.
    [[nodiscard]] NodeSet nodes_to_release(const Lease& lease) const {
        NodeSet with_key;
        NodeSet all;
        NodeSet needed;
        for (NodeIndex index = 0; index < queues_.size(); ++index) {
            const LeaseNode& node = lease.nodes()[index];
            if (node.answered() || node.key.was_never_reached()) continue;
            all.add(index);
            if (node.key.may_exist()) with_key.add(index);
            if (node.key.is_likely() || queues_[index].backlog() < ReleaseQueue::most) needed.add(index);
        }
        return OwedLease::locks_out(with_key, lease.terms()) ? all : needed;
    }

    /// Whether the lease has come within a timeout, and knows nothing new. A caller may retry a failed release in a loop.
    [[nodiscard]] bool is_duplicate(const Lease& lease, NodeSet nodes, TimePoint now) const {
        for (NodeIndex node = 0; node < queues_.size(); ++node) {
            const KeyRecord& known = lease.nodes()[node].key;
            if (nodes.has(node) &&
                !queues_[node].has(lease.key().view(), lease.token(), known, now - timeout_))
                return false;
        }
        return true;
    }

    /// When to stop, even if work is left.
    [[nodiscard]] TimePoint ends_at() const {
        if (!is_stopping() || blocking_ != 0) return stop_by_;
        return std::min(stop_by_, saturating_add(heard_at_, times::shortest_last_round));
    }

    const Duration timeout_;
    std::size_t blocking_ = 0;  // see `OwedLease::blocks_others`
    std::vector<ReleaseQueue> queues_;
    std::uint64_t additions_ = 0;
    std::uint64_t last_id_ = 0;
    NodeIndex last_node_ = 0;
    TimePoint stop_by_ = TimePoint::max();
    TimePoint heard_at_ = TimePoint::min();  // the last reply, or the stop if that is later
    TimePoint freed_at_ = TimePoint::min();
};

}  // namespace kunci::detail::protocol
