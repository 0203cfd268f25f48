#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/cancellation.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/driver/background_releaser.hpp>
#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/callback_executor.hpp>
#include <kunci/engine/driver/loss_timer.hpp>
#include <kunci/engine/driver/notify.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/refresher.hpp>
#include <kunci/engine/driver/script_probes.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/driver/waiter.hpp>
#include <kunci/engine/driver/waiting_room.hpp>
#include <kunci/engine/driver/watched_nodes.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/checks.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>
#include <kunci/engine/protocol/ttl_query.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::driver {

/// Holds what all locks of one client share: the nodes, the clock, the options and the background helpers.
/// Also provides the blocking operations, which only run the state machines. Thread-safe.
class LockClient final : WatchedNodes::Listener {
    using Failure = protocol::Failure;
    using Result = protocol::Result;

  public:
    LockClient(std::shared_ptr<Transport> transport, Clock& clock, ClientOptions options)
        : transport_{std::make_shared<WatchedNodes>(std::move(transport), clock, options.observer)},
          clock_{clock},
          options_{std::move(options)},
          helpers_{*this} {
        validate(options_);
        transport_->set_listener(this);
    }
    LockClient(const LockClient&) = delete;
    LockClient& operator=(const LockClient&) = delete;
    ~LockClient() { transport_->set_listener(nullptr); }

    /// The result of `acquire`. The lease is held if `failure` is empty, and unusable otherwise.
    struct Acquired {
        Acquired(LockKey&& key, std::string_view token, const protocol::LeaseTerms& terms, std::uint64_t seed)
            : lease{std::move(key), token, terms, seed} {}

        protocol::Lease lease;
        std::optional<Failure> failure;
        /// For the event `acquired`.
        std::size_t attempts = 0;
        Duration waited{0};
    };

    /// What the caller of `acquire` needs.
    struct Purpose {
        /// The caller gets a token, not a guard, so the lease is not refreshed automatically.
        bool token = false;
        /// A refusal reports the remaining TTL of the holder's key, even if that takes an extra command.
        bool holder_ttl = false;
    };

    /// Runs an acquisition to its end. Throws `std::invalid_argument` for bad arguments. Notifies the
    /// observer of a failure. After a success, the caller calls `notify_acquired` once the lock has a holder.
    [[nodiscard]] Acquired acquire(std::string_view key, const LockOptions& options, Purpose purpose) {
        protocol::LeaseTerms terms = protocol::terms_of(options_, options);
        terms.auto_refresh &= !purpose.token;
        terms.nodes = transport_->nodes();
        terms.nodes_id = nodes_id_;
        terms.first_contact =
            terms.nodes > 1 && (!has_asked_.exchange(true) || !transport_->misfit().empty());
        terms.time_of_day = time_of_day();
        terms.unprobed = probes_.unprobed();
        const kunci::detail::RandomToken token{options_.label};
        Acquired acquired{LockKey{options_.key_prefix, key}, token.view(), terms, seed_of(token, 0)};
        protocol::Lease& lease = acquired.lease;
        CleanUp clean_up{*this, lease, protocol::HolderIs::unaware};
        const TimePoint started = clock_.now();
        protocol::Acquisition acquisition{
            lease,
            {started, (std::max)(options.wait_timeout.value(), Duration::zero()), options.retry_interval},
            seed_of(token, 1)};
        const auto misfit =
            Waiter{{*transport_, clock_, options_, releaser(), waiting_room_}, acquisition, lease}.run(
                options.cancel);
        if (!terms.unprobed.empty()) probes_.note(lease.unprobed());
        if (terms.fencing) time_of_day_.store(lease.time_of_day(), std::memory_order_relaxed);
        if (acquisition.result() == protocol::LeaseTry::granted && misfit.empty()) {
            acquired.attempts = acquisition.attempts();
            if (options_.observer != nullptr) acquired.waited = clock_.now() - started;
            clean_up.dismiss();
            return acquired;
        }
        acquired.failure = misfit.empty() ? explain(acquisition, lease.key().view(), purpose.holder_ttl)
                                          : protocol::failure_of_misfit(lease.key().view(), misfit.str());
        notify_not_acquired(lease, *acquired.failure, started);
        clean_up.dismiss();
        give_back(lease, protocol::HolderIs::unaware);
        return acquired;
    }

    /// Releases a tenure that is known only by its token.
    [[nodiscard]] Result release(const LockToken& token, const protocol::KnownToken& past) {
        if (past.traces.nodes_id != nodes_id_) return release(token, for_these_nodes(past));
        const bool knows_ttl = past.traces.ttl > Duration::zero();
        protocol::Lease lease = known(token, {.ttl = knows_ttl ? past.traces.ttl : most_of_unknown_ttl,
                                              .drift_factor = options_.drift_factor,
                                              .operation_timeout = options_.operation_timeout});
        const TimePoint now = clock_.now();
        lease.release_known(now, saturating_add(now, options_.operation_timeout), past);
        // A lost lease may still have keys on a few of its nodes. They must not block other clients.
        if (transport_->nodes() > 1 && past.knows_validity() && now >= past.valid_until)
            lease.give_up_least_hold();
        CleanUp clean_up{*this, lease, protocol::HolderIs::gone};
        Pump{*transport_, clock_}.run(lease);
        clean_up.dismiss();
        Result result = conclude_release(lease);
        notify_released(lease.key().view(), result, Duration::zero());
        give_back(lease, protocol::HolderIs::there);
        return result;
    }

    /// Returns the result of a release that has run to its end. If the lock may be free now, wakes its oldest
    /// waiter in this process.
    [[nodiscard]] Result conclude_release(const protocol::Lease& lease) {
        const protocol::LeaseRelease state = lease.release_state();
        if (state != protocol::LeaseRelease::not_ours) waiting_room_.call(lease.key().view());
        if (lease.release_is_certain()) return {.was_ours = state == protocol::LeaseRelease::released};
        return {.failure = protocol::failure_of_release(lease, addresses_of(*transport_))};
    }

    void notify_acquired(std::string_view key, TimePoint valid_until, const Acquired& acquired) const {
        if (options_.observer == nullptr) return;
        notify({.kind = Event::Kind::acquired,
                .key = key,
                .attempts = acquired.attempts,
                .waited = acquired.waited,
                .validity_left = saturating_until(clock_.now(), valid_until)});
    }

    void notify_released(std::string_view key, const Result& result, Duration held_for) const {
        if (options_.observer == nullptr) return;
        Event event{.kind = Event::Kind::released, .key = key, .held_for = held_for};
        if (const auto& failure = result.failure) {
            event.kind = Event::Kind::release_failed;
            event.error = make_error_code(failure->code);
            event.detail = failure->detail;
        } else if (!result.was_ours) {
            event.error = make_error_code(Errc::lease_lost);
        }
        notify(event);
    }

    /// Raises the remaining TTL of a tenure that is known by its token. Updates `past`, also on failure.
    [[nodiscard]] Result refresh(const LockToken& token, protocol::KnownToken& past, TimeSpan ttl) {
        if (past.traces.nodes_id != nodes_id_) past = for_these_nodes(past);
        const protocol::LeaseTerms terms = protocol::terms_of(options_, ttl);
        const TimePoint now = clock_.now();
        protocol::Lease lease = known(token, terms);
        lease.resume(saturating_add(now, options_.operation_timeout), past);
        Pump{*transport_, clock_}.run(lease);
        protocol::learn_from_refresh(past, lease, clock_.now());
        switch (lease.try_state()) {
            case protocol::Lease::Try::granted:
                return {.was_ours = true};
            case protocol::Lease::Try::refused:
                return {};
            case protocol::Lease::Try::failed:
            case protocol::Lease::Try::pending:
                break;
        }
        return {.failure = protocol::failure_of("refresh", token.key(), lease.verdict(),
                                                addresses_of(*transport_), lease.verdict().code)};
    }

    /// Leaves to the background what `lease` still owes, if anything. Every lease ends this way; see
    /// `protocol::OwedReleases`. The lease is unusable afterwards.
    void give_back(protocol::Lease& lease, protocol::HolderIs holder) noexcept {
        try {
            if (lease.owes_a_release(holder)) releaser().take(std::move(lease), holder);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    /// Calls `give_back` at the end of a scope, also after an exception or a thread cancellation.
    class CleanUp {
      public:
        CleanUp(LockClient& client, protocol::Lease& lease, protocol::HolderIs holder)
            : client_{client}, lease_{&lease}, holder_{holder} {}
        CleanUp(const CleanUp&) = delete;
        CleanUp& operator=(const CleanUp&) = delete;
        ~CleanUp() {
            if (lease_ != nullptr) client_.give_back(*lease_, holder_);
        }

        /// Disarms the guard: the caller takes care of the lease.
        void dismiss() { lease_ = nullptr; }

      private:
        LockClient& client_;
        protocol::Lease* lease_;
        protocol::HolderIs holder_;
    };

    /// Passes pending server events and then `event` to the observer. Ignores the observer's exceptions.
    /// REQUIRES: no mutex is held.
    void notify(const Event& event) const noexcept {
        transport_->notify_server_events();
        driver::notify(options_.observer, event);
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
        const kunci::detail::CancellationDeferred deferred;
        Helpers* helpers = helpers_.find();
        if (helpers == nullptr) return;
        helpers->loss_timer.await_poll();
        helpers->loss_executor.await_all();
        helpers->refresh_executor.await_all();
    }

    [[nodiscard]] WatchedNodes& transport() { return *transport_; }
    [[nodiscard]] Duration time_of_day() const { return time_of_day_.load(std::memory_order_relaxed); }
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
                       [&room = client.waiting_room_](const LockKey& key) { room.call(key.view()); }} {}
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
    };

    /// Polls all guards, which brings their refreshes forward. The loss timer knows every guard.
    void on_new_server() noexcept override {
        if (Helpers* helpers = helpers_.find()) helpers->loss_timer.poll_all_soon();
    }

    [[nodiscard]] Failure explain(const protocol::Acquisition& acquisition, std::string_view key,
                                  bool asks_for_holder) {
        protocol::Holder holder;
        if (asks_for_holder && acquisition.result() == protocol::LeaseTry::refused) {
            if (!acquisition.report().verdict().holder_ttl) holder.ttl = ask_ttl(key);
            holder.is_this_client = loss_timer().watches(key);
        }
        return protocol::failure_of_wait(key, acquisition, holder, addresses_of(*transport_));
    }

    [[nodiscard]] std::optional<Duration> ask_ttl(std::string_view key) {
        protocol::TtlQuery query{
            key, transport_->nodes(),
            saturating_add(clock_.now(), protocol::background_timeout(options_.operation_timeout))};
        try {
            Pump{*transport_, clock_}.run(query);
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the TTL is optional
        }
        return query.answer();
    }

    /// How long a release is retried if the TTL is unknown. A token rebuilt from its strings does not say how
    /// long its key may live on an unreachable server.
    static constexpr Duration most_of_unknown_ttl = std::chrono::hours{24};

    [[nodiscard]] protocol::KnownToken for_these_nodes(protocol::KnownToken token) const {
        token.traces = token.traces.for_nodes(nodes_id_);
        return token;
    }

    [[nodiscard]] protocol::Lease known(const LockToken& token, protocol::LeaseTerms terms) const {
        terms.nodes = transport_->nodes();
        terms.nodes_id = nodes_id_;
        terms.auto_refresh = false;
        return {LockKey::from_complete(token.key()), token.token(), terms, 0};
    }

    // Derives a seed from the random token, so that every tenure has different jitter.
    [[nodiscard]] static std::uint64_t seed_of(const kunci::detail::RandomToken& token, std::size_t which) {
        std::uint64_t seed = 0;
        std::memcpy(&seed, token.view().data() + which * sizeof seed, sizeof seed);
        return seed;
    }

    void notify_not_acquired(const protocol::Lease& lease, const Failure& failure, TimePoint started) const {
        if (options_.observer == nullptr) return;
        notify({.kind = failure.code == Errc::lock_held ? Event::Kind::refused : Event::Kind::failed,
                .key = lease.key().view(),
                .attempts = failure.attempts,
                .waited = clock_.now() - started,
                .error = make_error_code(failure.code),
                .detail = failure.detail});
    }

    std::shared_ptr<WatchedNodes> transport_;
    Clock& clock_;
    ClientOptions options_;
    const std::uint64_t nodes_id_ = protocol::id_of_nodes(addresses_of(*transport_));
    ScriptProbes probes_{*transport_};
    std::atomic<bool> has_asked_{false};
    // See `LeaseTerms::time_of_day`. Taken from this machine's clock until a server reports its time.
    std::atomic<Duration> time_of_day_{clock_.time_of_day() - clock_.now().time_since_epoch()};
    WaitingRoom waiting_room_{clock_};  // declared before the helpers, which use it
    kunci::detail::PerProcess<Helpers, LockClient&> helpers_;
};

}  // namespace kunci::driver
