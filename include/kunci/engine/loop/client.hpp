#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/loop/background_releaser.hpp>
#include <kunci/engine/loop/earlier_releases.hpp>
#include <kunci/engine/loop/loss_timer.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/refresher.hpp>
#include <kunci/engine/loop/room_queue.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/loop/subscriber.hpp>
#include <kunci/engine/protocol/admission.hpp>
#include <kunci/engine/protocol/client_state.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/stall.hpp>
#include <kunci/engine/tasks/notify.hpp>
#include <kunci/engine/tasks/transport/addresses.hpp>
#include <kunci/engine/tasks/transport/watched_nodes.hpp>
#include <kunci/engine/tasks/waiting_room.hpp>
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

/// What all operations and guards of one client share: the nodes, the options and the background tasks.
class Client final : tasks::WatchedNodes::Listener {
  public:
    /// `transport` leads to `async_nodes`. They and `c` must outlive this.
    Client(AsyncNodes& async_nodes, std::shared_ptr<Transport> transport, const Clock& c, ClientOptions o)
        : clock{c},
          options{std::move(o)},
          nodes{std::move(transport), c, options.observer},
          state{options, tasks::addresses_of(nodes), c.time_of_day() - c.now().time_since_epoch(),
                async_nodes.can_subscribe()},
          async_nodes_{async_nodes} {
        nodes.set_listener(this);
    }
    Client(const Client&) = delete;
    Client& operator=(const Client&) = delete;
    ~Client() = default;

    /// Made for the first waiter that needs it.
    [[nodiscard]] Subscriber& subscriber() {
        if (subscriber_) return *subscriber_;
        const auto pass_on = [this](const protocol::QueueMessage& stray, protocol::NodeIndex node) {
            leave_queue(stray.key, stray.name, node);
        };
        return subscriber_.emplace(tasks, commands, async_nodes_, nodes, clock, background_timeout(),
                                   pass_on);
    }

    [[nodiscard]] bool is_subscribed() const { return subscriber_ && !subscriber_->has_ended(); }

    /// Delivers the outcomes and messages that have arrived.
    void receive() {
        if (async_nodes_.take_failover()) {
            nodes.note_new_server();
            releaser.retry_now();
        }
        commands.deliver_ready();
        if (subscriber_) subscriber_->receive();
    }

    /// Takes a waiter out of the queue on `node`, in the background.
    void leave_queue(std::string_view key, std::string_view name, protocol::NodeIndex node) noexcept {
        try {
            protocol::Lease lease = state.start_leaving(key, name, node, clock.now());
            releaser.give_back(lease, protocol::HolderIs::gone);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the server will drop the waiter
        }
    }

    /// Call when a release has ended. Returns its result.
    [[nodiscard]] protocol::Result end_release(const protocol::Lease& lease) {
        state.learn_from_release(lease);
        room.call_after_release(lease);
        return protocol::result_of_release(lease, address_of());
    }

    [[nodiscard]] protocol::AddressOf address_of() { return tasks::address_in(nodes); }
    [[nodiscard]] Duration background_timeout() const {
        return protocol::background_timeout(options.operation_timeout);
    }

    [[nodiscard]] bool is_inherited() const { return async_nodes_.is_inherited(); }
    [[nodiscard]] bool is_shut_down() const { return shut_down_at.load() != (TimePoint::max)(); }

    [[nodiscard]] bool has_observer() const { return options.observer != nullptr && !is_silent; }

    /// Adds `event` to the deliveries, with copies of its strings.
    void notify(const Event& event) noexcept {
        if (!has_observer()) return;
        try {
            deliveries.callbacks.emplace_back([this, copy = event, key = std::string{event.key},
                                               detail = std::string{event.detail}]() mutable {
                if (is_silent || is_inherited()) return;
                copy.key = key;
                copy.detail = detail;
                nodes.notify_server_events();
                tasks::notify(options.observer, copy);
            });
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
    }

    /// Reports it if the event loop is late by so much that a lease is in danger.
    void note_stall(TimePoint now) noexcept {
        if (now <= due_at) return;
        const protocol::Stall found{now - due_at, now};
        const std::string_view key = loss_timer.find_endangered(found);
        if (key.empty()) return;
        stall = found;
        due_at = now;
        try {
            const std::string words = stall.words();
            notify(protocol::event_of_stall(key, words));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
    }

    const Clock& clock;
    const ClientOptions options;
    tasks::WatchedNodes nodes;
    protocol::ClientState state;
    tasks::WaitingRoom room{clock};
    RunQueue tasks{clock};
    Commands commands{nodes, clock, background_timeout()};
    BackgroundReleaser releaser{tasks, commands, clock, room, nodes.nodes(), background_timeout()};
    Refresher refresher{tasks, commands, clock, nodes.nodes()};
    LossTimer loss_timer{tasks, clock};
    RoomQueue single_tries{commands, protocol::Lane::single_tries};
    RoomQueue first_tries{commands, protocol::Lane::first_tries};
    RoomQueue polls{commands, protocol::Lane::polls};
    EarlierReleases earlier_releases;
    Deliveries deliveries;
    std::list<std::stop_source> losses;  ///< See `AsyncEngine::take_loss`.
    std::atomic<TimePoint> shut_down_at{(TimePoint::max)()};
    TimePoint due_at = (TimePoint::max)();  ///< When the engine should run next, if a lock is held.
    protocol::Stall stall;                  ///< The last one that has endangered a lease.
    /// The observer may be gone. The deliveries read this on any thread.
    std::atomic<bool> is_silent{false};

  private:
    void on_new_server() noexcept override {
        state.note_new_server();
        loss_timer.poll_all_soon();
    }

    AsyncNodes& async_nodes_;
    std::optional<Subscriber> subscriber_;
};

}  // namespace kunci::detail::loop
