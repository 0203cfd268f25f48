#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/cluster/cluster_map.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/net/backoff.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/node_subscription.hpp>
#include <kunci/engine/redis/server.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <exception>
#include <iterator>
#include <list>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// The part of a subscription on a master that has failed at first. A thread tries until the master confirms,
/// and then discards its messages. So a master that hangs holds up no other. Thread-safe.
class LateSubscription final : MasterFinder {
  public:
    /// Each attempt may take `timeout`. A stop of `whole` ends this part, and the end of this part stops `whole`.
    /// `server` must outlive this. Throws `std::system_error` if no thread can be started.
    LateSubscription(Server& server, Cluster::Place place, std::string_view channel, Duration timeout,
                     std::stop_source whole)
        : server_{server},
          finder_{server.cluster->finder_of(place)},
          channel_{channel},
          timeout_{timeout},
          whole_{std::move(whole)},
          thread_{start_thread([this] { run(); })} {}
    LateSubscription(const LateSubscription&) = delete;
    LateSubscription& operator=(const LateSubscription&) = delete;
    /// Blocks for up to 50 ms while `is_running()`.
    ~LateSubscription() {
        const os::CancellationDeferred deferred;
        whole_.request_stop();
        thread_.join();
    }

    [[nodiscard]] bool is_running() const noexcept { return is_running_; }

  private:
    static constexpr Duration shortest_pause = std::chrono::milliseconds{100};
    static constexpr Duration longest_pause = std::chrono::seconds{1};

    std::optional<Fault> await_master(Master& master, const Limit& limit) override {
        return finder_.await_master(master, limit);
    }
    [[nodiscard]] std::optional<Fault> not_yet() const override { return finder_.not_yet(); }
    std::optional<Fault> check(Session& session, Connector& connector, const Limit& limit) override {
        return finder_.check(session, connector, limit);
    }
    /// Does nothing. Otherwise each waiting client would keep asking the sound nodes while one master is dead.
    void look_again() noexcept override {}

    void run() noexcept {
        try {
            NodeSubscription node{server_.cluster->placeholder(), this};
            const std::stop_callback on_stop{whole_.get_token(), Closer<NodeSubscription>{&node}};
            if (subscribe(node)) node.discard_until(Deadline::max());
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the stop reports it
        }
        whole_.request_stop();
        is_running_ = false;
    }

    /// Returns false after a stop.
    [[nodiscard]] bool subscribe(NodeSubscription& node) const {
        Wakeup wakeup;
        const std::stop_callback on_stop{whole_.get_token(), [&wakeup] { wakeup.signal(); }};
        Backoff backoff{shortest_pause, longest_pause};
        while (!whole_.stop_requested()) {
            const TimePoint now = SteadyClock::now();
            backoff.failed(now);
            wakeup.wait_for(saturating_until(now, backoff.retry_at()));
            if (node.subscribe(channel_, saturating_add(SteadyClock::now(), timeout_))) return true;
        }
        return false;
    }

    Server& server_;
    MasterFinder& finder_;
    const std::string channel_;
    const Duration timeout_;
    std::stop_source whole_;
    std::atomic<bool> is_running_{true};
    std::thread thread_;  // declared last: it uses the rest
};

/// Implements `HiredisConnection::Subscription`. Only `close()` is thread-safe.
///
/// In a cluster it subscribes on every master. PUBLISH reaches the subscribers of all nodes, but counts only
/// those of its own, and the queue drops a waiter that is not counted. Messages are taken from the first master.
/// The copies from the others are discarded. When the subscription ends on one master, it ends on all.
class Subscription {
  public:
    /// `server` must outlive this.
    explicit Subscription(Server& server) : server_{server} {}

    [[nodiscard]] Duration extra_time() const noexcept { return Connector::extra_time(server_.target); }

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
            std::optional<Outcome> next = first.next(Deadline::min());
            const bool has_input = wait_idly(sockets_, next ? Deadline::min() : until);
            if (has_input) discard_copies();
            if (next || !has_input) return next;
            if (SteadyClock::now() >= until) return first.next(until);
        }
    }

    /// Input on any of these calls for `next()`. They do not change after `subscribe()`.
    [[nodiscard]] std::span<const pollfd> sockets() const noexcept { return sockets_; }

    /// Whether the destructor would have to wait for a thread.
    [[nodiscard]] bool has_thread() const {
        return std::ranges::any_of(late_, [](const LateSubscription& each) { return each.is_running(); });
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
            if (sockets_[index].revents != 0 && !each->node.discard_until(Deadline::min())) close();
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
