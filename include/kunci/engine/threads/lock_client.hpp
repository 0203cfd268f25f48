#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/engine/protocol/client_state.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/tasks/notify.hpp>
#include <kunci/engine/tasks/transport/watched_nodes.hpp>
#include <kunci/engine/tasks/waiting_room.hpp>
#include <kunci/engine/threads/background_releaser.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/callback_executor.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/engine/threads/failover_watch.hpp>
#include <kunci/engine/threads/loss_timer.hpp>
#include <kunci/engine/threads/pump.hpp>
#include <kunci/engine/threads/refresher.hpp>
#include <kunci/engine/threads/subscriber.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_token.hpp>

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::threads {

/// Holds what all locks of one client share: the nodes, the clock, the options and the background helpers.
/// Also releases and refreshes tokens, by running the state machines. Thread-safe.
class LockClient final : tasks::WatchedNodes::Listener {
    using Result = protocol::Result;

    /// Calls a function at the end of a scope, unless it is dismissed. `catch (...)` cannot replace it: the
    /// process aborts if a thread that is handling an exception catches its own cancellation.
    template <typename Call>
    class Fallback {
      public:
        explicit Fallback(Call call) : call_{call} {}
        Fallback(const Fallback&) = delete;
        Fallback& operator=(const Fallback&) = delete;
        ~Fallback() {
            try {
                if (is_armed_) call_();
            } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
            }
        }

        void dismiss() { is_armed_ = false; }

      private:
        Call call_;
        bool is_armed_ = true;
    };

  public:
    LockClient(std::shared_ptr<Transport> transport, Clock& clock, ClientOptions options)
        : transport_{std::make_shared<tasks::WatchedNodes>(std::move(transport), clock, options.observer)},
          clock_{clock},
          options_{std::move(options)},
          helpers_{*this} {
        validate(options_);
        transport_->set_listener(this);
    }
    LockClient(const LockClient&) = delete;
    LockClient& operator=(const LockClient&) = delete;
    ~LockClient() { transport_->set_listener(nullptr); }

    /// Releases a tenure that is known only by its token.
    [[nodiscard]] Result release(const LockToken& token) {
        const TimePoint now = clock_.now();
        std::optional<protocol::Lease> lease;
        const auto begin = [&]() -> protocol::Lease& {
            return lease.emplace(state_.start_release(token, now));
        };
        Fallback interrupted{[&] {
            if (lease) give_back(*lease, protocol::HolderIs::gone);
        }};
        const Deadline deadline = saturating_add(now, options_.operation_timeout);
        Result result =
            state_.has_plain_release(token, now)
                ? run_plain_release({token.key(), token.token(), now, deadline, state_.hand_off()}, begin)
                : run_release(begin());
        interrupted.dismiss();
        notify_released(token.key(), result, std::nullopt);
        if (lease) give_back(*lease, protocol::HolderIs::there);
        return result;
    }

    /// Sends `plain`. Unless that releases the lock, goes on with `begin()`: a new lease that has begun its
    /// release at `plain.sent_at`. After an exception, such a lease counts the command as unanswered.
    template <typename Begin>
    [[nodiscard]] Result run_plain_release(const protocol::PlainRelease& plain, Begin begin) {
        Fallback unanswered{[&] { protocol::catch_up(begin(), plain.sent_at, nullptr, plain.sent_at); }};
        const Outcome outcome = execute(*transport_, 0, plain.command(), plain.deadline);
        if (protocol::PlainRelease::is_released_by(outcome)) [[likely]] {
            unanswered.dismiss();
            waiting_room_.call(plain.key);
            return {.was_ours = true};
        }
        protocol::Lease& lease = begin();
        protocol::catch_up(lease, plain.sent_at, &outcome, clock_.now());
        unanswered.dismiss();
        return run_release(lease);
    }

    /// Runs a release that has begun to its end. If the lock may be free then, wakes its oldest waiter in this
    /// process.
    [[nodiscard, gnu::noinline]] Result run_release(protocol::Lease& lease) {
        Pump{*transport_, clock_}.run(lease);
        state_.learn_from_release(lease);
        waiting_room_.call_after_release(lease);
        return protocol::result_of_release(lease, address_in(*transport_));
    }

    /// `acquired_at`: empty if it is unknown.
    void notify_released(std::string_view key, const Result& result,
                         std::optional<TimePoint> acquired_at) const {
        if (options_.observer == nullptr) return;
        notify(
            protocol::event_of_release(key, result, acquired_at ? clock_.now() - *acquired_at : Duration{}));
    }

    /// Raises the remaining TTL of a tenure that is known by its token. Updates `token`, also on failure.
    [[nodiscard]] Result refresh(LockToken& token, TimeSpan ttl) {
        protocol::Lease lease = state_.start_refresh(token, ttl, clock_.now());
        Pump{*transport_, clock_}.run(lease);
        protocol::learn_from_refresh(TokenAccess::known(token), lease, clock_.now());
        return protocol::result_of_refresh(lease, address_in(*transport_));
    }

    /// Leaves to the background what `lease` still owes, if anything. This is the one way into
    /// `protocol::OwedReleases`. The lease is unusable afterwards.
    void give_back(protocol::Lease& lease, protocol::HolderIs holder) noexcept {
        try {
            if (lease.owes_a_release(holder)) releaser().take(std::move(lease), holder);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    /// Takes a waiter out of the queue on `node`, in the background.
    void leave_queue(std::string_view key, std::string_view name, protocol::NodeIndex node) noexcept {
        try {
            protocol::Lease lease = state_.start_leaving(key, name, node, clock_.now());
            give_back(lease, protocol::HolderIs::gone);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the server will drop the waiter
        }
    }

    /// Passes pending server events and then `event` to the observer. Ignores the observer's exceptions.
    /// REQUIRES: no mutex is held.
    void notify(const Event& event) const noexcept {
        transport_->notify_server_events();
        tasks::notify(options_.observer, event);
    }

    /// Waits for the callbacks that are running. The client's owner calls this before it drops the client.
    ///
    /// A callback that has destroyed its own guard keeps the client alive until it returns. The client must
    /// not live on like that, because the application may destroy the clock and the observer next.
    ///
    /// Does not wait if called from a callback: another callback may be waiting for this one, for example in
    /// `std::call_once`.
    void await_callbacks() {
        if (on_background_thread) return;
        const os::CancellationDeferred deferred;
        Helpers* helpers = helpers_.find();
        if (helpers == nullptr) return;
        helpers->loss_timer.await_poll();
        helpers->loss_executor.await_all();
        helpers->refresh_executor.await_all();
    }

    /// Call when the lock object is gone.
    void leave_to_guards() noexcept { is_kept_only_by_guards_ = true; }
    [[nodiscard]] bool is_kept_only_by_guards() const noexcept { return is_kept_only_by_guards_; }

    [[nodiscard]] tasks::WatchedNodes& transport() { return *transport_; }
    [[nodiscard]] protocol::ClientState& state() { return state_; }
    [[nodiscard]] tasks::WaitingRoom& waiting_room() { return waiting_room_; }
    [[nodiscard]] Clock& clock() { return clock_; }
    [[nodiscard]] const ClientOptions& options() const { return options_; }
    [[nodiscard]] LossTimer& loss_timer() { return helpers_.get().loss_timer; }
    /// The refresher shared by all guards that have none of their own.
    [[nodiscard]] Refresher& refresher() { return helpers_.get().refresher; }
    [[nodiscard]] std::unique_ptr<Refresher> make_refresher() const {
        return std::make_unique<Refresher>(transport_, clock_);
    }
    [[nodiscard]] CallbackExecutor& loss_executor() { return helpers_.get().loss_executor; }
    [[nodiscard]] CallbackExecutor& refresh_executor() { return helpers_.get().refresh_executor; }
    [[nodiscard]] BackgroundReleaser& releaser() { return helpers_.get().releaser; }
    /// Made for the first waiter that needs it.
    [[nodiscard]] Subscriber& subscriber() {
        Helpers& helpers = helpers_.get();
        const std::lock_guard lock{helpers.subscriber_mutex};
        if (helpers.subscriber) return *helpers.subscriber;
        const auto pass_on = [this, &helpers](const protocol::QueueMessage& stray, protocol::NodeIndex node) {
            helpers.releaser.take(state_.start_leaving(stray.key, stray.name, node, clock_.now()),
                                  protocol::HolderIs::gone);
        };
        return helpers.subscriber.emplace(*transport_, clock_,
                                          protocol::background_timeout(options_.operation_timeout), pass_on);
    }

  private:
    // The parts that own threads. A forked child does not inherit threads, so it makes its own.
    struct Helpers {
        explicit Helpers(LockClient& client)
            : loss_timer{client.clock_,
                         [this] {
                             refresh_executor.start_worker_if_needed();
                             // Must be last: it may run a callback that destroys the client.
                             loss_executor.start_worker_if_needed();
                         }},
              refresher{client.transport_, client.clock_},
              releaser{client.transport_, client.clock_,
                       protocol::background_timeout(client.options_.operation_timeout),
                       [&room = client.waiting_room_](const LockKey& key) { room.call(key.view()); }},
              failover_watch{*client.transport_, releaser} {}
        void leave_to_parent() noexcept {
            refresher.leave_to_parent();
            releaser.leave_to_parent();
        }

        // Declared before the timer, which uses them.
        CallbackExecutor loss_executor{CallbackExecutor::Mode::concurrent, [this] { loss_timer.wake(); }};
        CallbackExecutor refresh_executor{CallbackExecutor::Mode::serial, [this] { loss_timer.wake(); }};
        LossTimer loss_timer;
        Refresher refresher;
        BackgroundReleaser releaser;
        std::mutex subscriber_mutex;
        std::optional<Subscriber> subscriber;  // declared after the releaser, which it uses
        FailoverWatch failover_watch;          // declared after the helpers that a failover wakes
    };

    /// Polls all guards, which brings their refreshes forward. The loss timer knows every guard.
    void on_new_server() noexcept override {
        state_.note_new_server();
        if (Helpers* helpers = helpers_.find()) helpers->loss_timer.poll_all_soon();
    }

    std::shared_ptr<tasks::WatchedNodes> transport_;
    Clock& clock_;
    ClientOptions options_;
    protocol::ClientState state_{options_, addresses_of(*transport_),
                                 clock_.time_of_day() - clock_.now().time_since_epoch(),
                                 transport_->unwatched().can_subscribe()};
    std::atomic<bool> is_kept_only_by_guards_{false};
    tasks::WaitingRoom waiting_room_{clock_};  // declared before the helpers, which use it
    PerProcess<Helpers, LockClient&> helpers_;
};

}  // namespace kunci::detail::threads
