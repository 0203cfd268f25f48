#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/intrusive_list.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/loop/earlier_releases.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/loop/subscriber.hpp>
#include <kunci/engine/protocol/client/events.hpp>
#include <kunci/engine/protocol/client/stall.hpp>
#include <kunci/engine/tasks/background_releaser.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/loss_timer.hpp>
#include <kunci/engine/tasks/notify.hpp>
#include <kunci/engine/tasks/refresher.hpp>
#include <kunci/engine/tasks/tenure_keeper.hpp>
#include <kunci/observer.hpp>

#include <atomic>
#include <list>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

class LoopKeeper;

/// A tenure that is over, and whose release is left to a guard that still lives. No release of it runs.
struct Unreleased : ListLink {
    LoopKeeper* keeper = nullptr;
    bool must_stay = false;  ///< The lock was lost, and the holder has its `lock_delay` to stop.
};

/// A client whose tasks all run on one event loop. What it has for the application waits in `deliveries` and `losses`.
class LoopClient final : public tasks::Client, tasks::WatchedNodes::Listener {
  public:
    /// `transport` leads to `async_nodes`. They and `c` must outlive this.
    LoopClient(AsyncNodes& async_nodes, std::shared_ptr<Transport> transport, const Clock& c, ClientOptions o)
        : Client{std::move(transport), c, std::move(o)}, async_nodes_{async_nodes} {
        nodes->set_listener(this);
    }
    LoopClient(const LoopClient&) = delete;
    LoopClient& operator=(const LoopClient&) = delete;

    [[nodiscard]] tasks::LossTimer& loss_timer() override { return *loss_timer_; }
    [[nodiscard]] tasks::BackgroundReleaser& releaser() override { return *releaser_; }
    [[nodiscard]] const tasks::BackgroundReleaser& releaser() const { return *releaser_; }
    [[nodiscard]] tasks::Refresher& refresher() { return *refresher_; }
    [[nodiscard]] tasks::Subscriber& subscriber() override {
        return subscriber_ ? *subscriber_ : subscriber_.emplace(*this, run_queue, commands, async_nodes_);
    }

    [[nodiscard]] bool has_holders() const { return !loss_timer_->empty(); }
    [[nodiscard]] bool is_subscribed() const { return subscriber_ && !subscriber_->has_ended(); }
    [[nodiscard]] bool is_inherited() const { return async_nodes_.is_inherited(); }
    [[nodiscard]] bool is_shut_down() const { return shut_down_at.load() != TimePoint::max(); }

    /// Delivers the outcomes and messages that have arrived.
    void receive() {
        if (async_nodes_.take_failover()) tasks::note_failover(*nodes, releaser());
        commands.deliver_ready();
        if (subscriber_) subscriber_->receive();
    }

    /// Adds `event` to the deliveries, with copies of its strings.
    void notify(const Event& event) noexcept override {
        if (!has_observer() || is_silent) return;
        try {
            deliveries.callbacks.emplace_back([this, copy = event, key = std::string{event.key},
                                               detail = std::string{event.detail}]() mutable {
                if (is_silent || is_inherited()) return;
                copy.key = key;
                copy.detail = detail;
                nodes->notify_server_events();
                tasks::notify(options.observer, copy);
            });
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
    }

    /// Reports it if the event loop is late by so much that a lease is in danger.
    void note_stall(TimePoint now) noexcept {
        if (now <= due_at) return;
        const protocol::Stall found{now - due_at, now};
        std::string_view key;
        const auto is_endangered = [&](const tasks::Watched& each) {
            const protocol::Grant& grant = static_cast<const tasks::TenureKeeper&>(each).grant();
            key = each.key();
            return grant.auto_refresh() && found.endangers(grant.ttl);
        };
        if (!found.endangers(shortest_ttl) || !loss_timer_->has_any(is_endangered)) return;
        stall = found;
        due_at = now;
        try {
            const std::string words = stall.words();
            notify(protocol::event_of_stall(key, words));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
    }

    RunQueue run_queue{clock};
    Commands commands{*nodes, clock, background_timeout()};
    EarlierReleases earlier_releases;
    IntrusiveList<Unreleased> unreleased;
    Deliveries deliveries;
    std::list<std::stop_source> losses;  ///< See `AsyncEngine::take_loss`.
    std::atomic<TimePoint> shut_down_at{TimePoint::max()};
    TimePoint due_at = TimePoint::max();  ///< When the engine should run next, if a lock is held.
    Duration shortest_ttl{0};             ///< No lock that is held has a shorter one.
    protocol::Stall stall;                ///< The last one that has endangered a lease.
    /// The observer may be gone. The deliveries read this on any thread.
    std::atomic<bool> is_silent{false};

  private:
    /// Polls all guards, which brings their refreshes forward.
    void on_new_server() noexcept override {
        state.note_new_server();
        loss_timer_->poll_all_soon();
    }

    AsyncNodes& async_nodes_;
    TaskRunner<tasks::BackgroundReleaser> releaser_{run_queue, commands,       clock,
                                                    lines,     nodes->nodes(), background_timeout()};
    TaskRunner<tasks::Refresher> refresher_{run_queue, commands, clock, nodes->nodes(), nodes.get()};
    TaskRunner<tasks::LossTimer> loss_timer_{run_queue, commands, clock, nodes_with_heartbeat()};
    std::optional<LoopSubscriber> subscriber_;
};

}  // namespace kunci::detail::loop
