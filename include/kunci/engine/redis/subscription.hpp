#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/cluster/cluster_map.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/late_subscription.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/node_subscription.hpp>
#include <kunci/engine/redis/server.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <list>
#include <optional>
#include <span>
#include <stop_token>
#include <string_view>
#include <system_error>
#include <vector>

namespace kunci::detail::redis {

/// Implements `HiredisConnection::Subscription`. Only `close()` is thread-safe.
///
/// In a cluster it subscribes on every master. PUBLISH reaches the subscribers of all nodes, but counts only
/// those of its own, and the queue drops a waiter that is not counted. Messages are taken from the first master.
/// The copies from the others are discarded. When the subscription ends on one master, it ends on all.
class Subscription {
  public:
    /// `server` must outlive this.
    explicit Subscription(Server& server) : server_{server} {}

    [[nodiscard]] bool subscribe(std::string_view channel, Deadline deadline) {
        if (server_.cluster) {
            subscribe_on_masters(*server_.cluster, channel, deadline);
        } else {
            add(server_.target, server_.finder(), channel, deadline);
        }
        return !parts_.empty() && !stop_.stop_requested();
    }

    [[nodiscard]] std::optional<Outcome> next(Deadline until) {
        if (parts_.empty()) return Fault::maybe_executed("there is no subscription", Errc::connection_lost);
        NodeSubscription& first = parts_.front().node;
        if (parts_.size() == 1) return first.next(until);
        while (true) {
            std::optional<Outcome> next = first.next((Deadline::min)());
            const bool has_input = wait_idly(sockets_, next ? (Deadline::min)() : until);
            if (has_input) discard_copies();
            if (next || !has_input) return next;
            if (SteadyClock::now() >= until) return first.next(until);
        }
    }

    /// Input on any of these calls for `next()`. They do not change after `subscribe()`.
    [[nodiscard]] std::span<const pollfd> sockets() const noexcept { return sockets_; }

    /// Whether the destructor would have to wait for a thread.
    [[nodiscard]] bool has_thread() const {
        return std::ranges::any_of(late_, &LateSubscription::is_running);
    }

    void close() noexcept { stop_.request_stop(); }

  private:
    struct Part {
        Part(const Target& target, MasterFinder* finder, const std::stop_token& stop)
            : node{target, finder}, on_close{stop, Closer<NodeSubscription>{&node}} {}

        NodeSubscription node;
        std::stop_callback<Closer<NodeSubscription>> on_close;
    };

    bool add(const Target& target, MasterFinder* finder, std::string_view channel, Deadline deadline) {
        std::list<Part> one;
        one.emplace_back(target, finder, stop_.get_token());
        if (!one.front().node.subscribe(channel, deadline)) return false;
        sockets_.push_back({one.front().node.fd(), POLLIN, 0});
        parts_.splice(parts_.end(), one);
        return true;
    }

    /// A master that fails joins later, so that the locks of the others keep their queues.
    void subscribe_on_masters(Cluster& cluster, std::string_view channel, Deadline deadline) {
        const std::stop_token stop = stop_.get_token();
        const Limit limit{deadline, &stop};
        const Duration timeout = saturating_until(SteadyClock::now(), deadline);
        const ClusterMap::Masters masters = cluster.await_masters(limit);
        std::size_t left = masters.places.size();
        if (left > most_subscribed_masters) return;
        on_change_.emplace(masters.changed, Closer<Subscription>{this});
        std::vector<Cluster::Place> failed;
        for (const Cluster::Place each : masters.places) {
            // One that hangs must not use up the time of the rest.
            const Deadline until =
                limit.or_after_part(deadline, (std::min<std::size_t>)(left--, 2)).deadline();
            if (!add(cluster.placeholder(), &cluster.finder_of(each), channel, until)) failed.push_back(each);
        }
        if (parts_.empty() || limit.is_stopped()) return;
        try {
            for (const Cluster::Place each : failed)
                late_.emplace_back(server_, each, channel, timeout, stop_);
        } catch (const std::system_error&) {
            close();
        }
    }

    void discard_copies() {
        std::size_t index = 1;
        for (auto each = std::next(parts_.begin()); each != parts_.end(); ++each, ++index) {
            if (sockets_[index].revents != 0 && !each->node.discard_until((Deadline::min)())) close();
        }
    }

    Server& server_;
    std::stop_source stop_;
    std::list<Part> parts_;        // those that the server has confirmed in time
    std::vector<pollfd> sockets_;  // one for each of parts_
    std::list<LateSubscription> late_;
    std::optional<std::stop_callback<Closer<Subscription>>> on_change_;
};

}  // namespace kunci::detail::redis
