#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/net/backoff.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/node_subscription.hpp>
#include <kunci/engine/redis/server.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <chrono>
#include <exception>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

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
          thread_{detail::start_thread([this] { run(); })} {}
    LateSubscription(const LateSubscription&) = delete;
    LateSubscription& operator=(const LateSubscription&) = delete;
    /// Blocks for up to 50 ms while `is_running()`.
    ~LateSubscription() {
        const detail::os::CancellationDeferred deferred;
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
            if (subscribe(node)) node.discard_until((Deadline::max)());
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

}  // namespace kunci::detail::redis
