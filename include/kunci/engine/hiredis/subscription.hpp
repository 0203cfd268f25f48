#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/hiredis/cluster.hpp>
#include <kunci/engine/hiredis/cluster_map.hpp>
#include <kunci/engine/hiredis/master_finder.hpp>
#include <kunci/engine/hiredis/node_subscription.hpp>
#include <kunci/engine/hiredis/server.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <list>
#include <optional>
#include <stop_token>
#include <string_view>

namespace kunci::hiredis_detail {

/// Implements `HiredisConnection::Subscription`. Only `close()` is thread-safe.
///
/// In a cluster it subscribes on every master. PUBLISH reaches the subscribers of all nodes, but counts only
/// those of its own, and the queue drops a waiter that is not counted. Messages are taken from the first master.
/// The copies from the others are discarded.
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
        std::optional<Outcome> next = parts_.front().node.next(until);
        std::for_each(std::next(parts_.begin()), parts_.end(),
                      [this](Part& each) { discard_copies(each.node); });
        return next;
    }

    /// REQUIRES: `subscribe` has succeeded.
    [[nodiscard]] int fd() const noexcept { return parts_.front().node.fd(); }

    void close() noexcept { stop_.request_stop(); }

  private:
    struct Part {
        Part(const Target& target, MasterFinder* finder, SubscribedSockets& sockets,
             const std::stop_token& stop)
            : node{target, finder, sockets}, on_close{stop, Closer<NodeSubscription>{&node}} {}

        NodeSubscription node;
        std::stop_callback<Closer<NodeSubscription>> on_close;
    };

    void add(const Target& target, MasterFinder* finder, std::string_view channel, Deadline deadline) {
        std::list<Part> one;
        one.emplace_back(target, finder, server_.subscribed, stop_.get_token());
        if (one.front().node.subscribe(channel, deadline)) parts_.splice(parts_.end(), one);
    }

    /// A master that fails is left out, so that the locks of the others keep their queues.
    void subscribe_on_masters(Cluster& cluster, std::string_view channel, Deadline deadline) {
        const std::stop_token stop = stop_.get_token();
        const Limit limit{deadline, &stop};
        const ClusterMap::Masters masters = cluster.await_masters(limit);
        std::size_t left = masters.places.size();
        if (left > SubscribedSockets::most_masters) return;
        on_change_.emplace(masters.changed, Closer<Subscription>{this});
        for (const Cluster::Place each : masters.places) {
            // One that hangs must not use up the time of the rest.
            const Deadline until =
                limit.or_after_part(deadline, (std::min<std::size_t>)(left--, 2)).deadline();
            add(cluster.placeholder(), &cluster.finder_of(each), channel, until);
        }
    }

    void discard_copies(NodeSubscription& node) {
        while (const std::optional<Outcome> copy = node.next((Deadline::min)())) {
            if (!copy->has_reply()) return close();
        }
    }

    Server& server_;
    std::stop_source stop_;
    std::list<Part> parts_;  // those that the server has confirmed
    std::optional<std::stop_callback<Closer<Subscription>>> on_change_;
};

}  // namespace kunci::hiredis_detail
