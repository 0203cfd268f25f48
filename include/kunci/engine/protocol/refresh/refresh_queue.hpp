#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/client/timers.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// A held lease as a `RefreshQueue` sees it. No function may block.
class Refreshable : public Timers<Refreshable>::Entry {
  public:
    Refreshable() = default;
    Refreshable(const Refreshable&) = delete;
    Refreshable& operator=(const Refreshable&) = delete;
    virtual ~Refreshable() = default;

    /// Returns the next refresh to send, if one is due. See `Lease::next_request`.
    [[nodiscard]] virtual std::optional<Request> next_refresh(TimePoint now, NodeSet busy,
                                                              std::uint64_t id) = 0;
    /// Receives the outcome of a refresh.
    virtual void on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome,
                            TimePoint now) noexcept = 0;
    /// Returns when to call `next_refresh` again, or nothing if no more refreshes will follow.
    [[nodiscard]] virtual std::optional<TimePoint> next_refresh_at(TimePoint now, NodeSet busy) noexcept = 0;
};

/// Refreshes any number of leases as one state machine, which is driven like a `Lease`. Decides how many
/// refreshes are in flight. It uses no clock, thread or socket. Not thread-safe.
///
/// `Schedule` holds the leases. It has `begin_poll`, `end_poll` and `begin_sleep` as `Timers` describes them.
/// Its `begin_poll_of(lease)` announces a call to a lease that is not due.
template <typename Schedule>
class RefreshQueue {
  public:
    /// The most refreshes in flight to one node. Each has a deadline: if all that are due after an outage
    /// were sent at once, the last ones would miss it.
    static constexpr std::size_t max_in_flight = 512;

    /// `schedule` must outlive this.
    RefreshQueue(Schedule& schedule, std::size_t nodes) : schedule_{schedule}, count_of_node_(nodes) {}

    [[nodiscard]] std::optional<Request> next_request(TimePoint now) {
        while (!is_full()) {
            std::shared_ptr<Refreshable> due = schedule_.begin_poll(now);
            if (!due) break;
            if (auto request = poll(std::move(due), now)) return request;
        }
        return std::nullopt;
    }

    void on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        std::shared_ptr<Refreshable> lease = std::move(in_flight_.at(id).lease);
        in_flight_.erase(id);
        --count_of_node_[node];
        busy_.remove(node);
        if (!lease) return;
        schedule_.begin_poll_of(*lease);
        Poll poll{schedule_, std::move(lease), now};
        poll.lease->on_outcome(node, id, outcome, now);
        poll.next = poll.lease->next_refresh_at(now, busy_);
    }

    /// While every node is busy, only an outcome lets the queue go on.
    [[nodiscard]] TimePoint wake_at(TimePoint now) {
        return is_full() ? TimePoint::max() : schedule_.begin_sleep(now);
    }

    /// Lets go of a lease that is no longer scheduled. Returns false if a reply for it is awaited: call again
    /// after the next outcome. Calls `withdraw(node, id)` for each refresh whose reply will be ignored.
    ///
    /// The replies are awaited if the caller `may_wait`, so that the lease learns that they cannot revive its
    /// key. With several nodes they never are, because some nodes may be dead.
    /// REQUIRES: the caller owns `lease`.
    template <typename Withdraw>
    [[nodiscard]] bool let_go(const Refreshable& lease, bool may_wait, Withdraw withdraw) {
        for (auto& [id, refresh] : in_flight_) {
            if (refresh.lease.get() != &lease) continue;
            if (may_wait && !has_several_nodes()) return false;
            refresh.lease = nullptr;
            withdraw(refresh.node, id);
        }
        return true;
    }

  private:
    struct Refresh {
        std::shared_ptr<Refreshable> lease;  // null: the outcome is ignored
        NodeIndex node = 0;
    };

    /// Ends a poll when it goes out of scope, also after an exception.
    struct Poll {
        Poll(Schedule& s, std::shared_ptr<Refreshable> l, TimePoint n)
            : schedule{s}, lease{std::move(l)}, next{n} {}
        Poll(const Poll&) = delete;
        Poll& operator=(const Poll&) = delete;
        ~Poll() { schedule.end_poll(std::move(lease), next); }

        Schedule& schedule;
        std::shared_ptr<Refreshable> lease;
        std::optional<TimePoint> next;
    };

    [[nodiscard]] std::optional<Request> poll(std::shared_ptr<Refreshable> due, TimePoint now) {
        Poll poll{schedule_, std::move(due), saturating_add(now, times::pause_after_exception)};
        // Allocate first: nothing may throw once the request exists. An unused entry serves the next request.
        Refresh& refresh = in_flight_[next_id_];
        auto request = poll.lease->next_refresh(now, busy_, next_id_);
        // With several nodes, poll again at once: refreshes that are due soon join this batch.
        poll.next = request && has_several_nodes() ? now : poll.lease->next_refresh_at(now, busy_);
        if (!request) return request;
        refresh = {poll.lease, request->node};
        ++next_id_;
        if (++count_of_node_[request->node] == max_in_flight) busy_.add(request->node);
        return request;
    }

    [[nodiscard]] bool has_several_nodes() const { return count_of_node_.size() > 1; }
    [[nodiscard]] bool is_full() const { return busy_.size() == count_of_node_.size(); }

    Schedule& schedule_;
    std::map<std::uint64_t, Refresh> in_flight_;  // by request id
    std::uint64_t next_id_ = 1;
    std::vector<std::size_t> count_of_node_;  // refreshes in flight
    NodeSet busy_;                            // nodes with `max_in_flight` refreshes
};

}  // namespace kunci::detail::protocol
