#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/cancellation.hpp>
#include <kunci/detail/engine.hpp>
#include <kunci/detail/process_mark.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/callback_executor.hpp>
#include <kunci/engine/driver/lock_client.hpp>
#include <kunci/engine/driver/loss_notifier.hpp>
#include <kunci/engine/driver/loss_timer.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/refresh_events.hpp>
#include <kunci/engine/driver/refresher.hpp>
#include <kunci/engine/driver/report.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::driver {

/// Implements a guard: owns one `protocol::Tenure` and connects it to the threads that drive it. The tenure
/// makes all decisions. Its mutex is held while it computes, never during I/O.
///
/// Thread-safe. Shared by the guard, the refresher, the client's loss timer and the callback executors.
///
/// Every query compares the lease with the clock, so the answer is right even if no background thread runs.
template <typename OnDemand>  // see factory.hpp
class TenureKeeper final : public std::enable_shared_from_this<TenureKeeper<OnDemand>>,
                           public kunci::detail::HeldLock,
                           public CallbackExecutor::Task,
                           public LossTimer::Watched,
                           public protocol::Refreshable {
  public:
    /// REQUIRES: `lease` is held. If the constructor throws, `lease` is unchanged.
    TenureKeeper(std::shared_ptr<LockClient> client, protocol::Lease&& lease)
        : client_{std::move(client)},
          acquired_at_{client_->clock().now()},
          tenure_{std::move(lease)},
          held_until_{tenure_.valid_until()} {}

    void withdraw() noexcept override {
        if (home_.is_of_this_process()) {
            const std::lock_guard lock{mutex_};
            tenure_.give_up_least_hold();
        }
        abandon();
    }

    /// Registers the tenure with the loss timer and with a refresher, either its own or the shared one.
    /// If memory or threads run out, releases the lock and rethrows.
    void start(bool own_refresher) try {
        const TimePoint refresh_at = tenure_.wake_at();  // no other thread knows this object yet
        const bool refreshes = grant().auto_refresh();
        // On a connection that cannot submit, a shared refresher would make each lock wait for all others.
        const bool alone = own_refresher || !client_->transport().can_submit();
        if (refreshes && alone) extras().own_refresher = client_->make_refresher();
        client_->loss_timer().watch(this->shared_from_this(), held_until_.load());
        if (refreshes) refresher().keep(this->shared_from_this(), refresh_at);
    } catch (const std::exception&) {
        withdraw();
        throw;
    }

    [[nodiscard]] std::string_view key() const { return grant().name.key(); }

    [[nodiscard]] bool is_of(std::string_view lock_key) const override { return lock_key == key(); }

    /// The first thread to see that the lease has expired marks it as lost for all threads.
    [[nodiscard]] Duration remaining() override {
        if (notice_fork()) return Duration::zero();
        const TimePoint end = held_until_.load(std::memory_order_acquire);
        if (end == (TimePoint::min)()) return Duration::zero();
        const Duration left = saturating_until(client_->clock().now(), end);
        return left > Duration::zero() ? left : recheck_remaining();
    }

    [[nodiscard]] TimePoint valid_until() const override {
        if (!home_.is_of_this_process()) return (TimePoint::min)();
        const std::lock_guard lock{mutex_};
        return tenure_.valid_until();
    }
    [[nodiscard]] std::stop_token stop_token() override {
        if (notice_fork()) return LossNotifier::stopped_token();
        const std::lock_guard lock{mutex_};
        return extras().notifier.stop_token();
    }
    [[nodiscard]] FencingToken fencing_token() const override { return grant().fencing_token; }
    [[nodiscard]] LockToken token() override {
        LockToken token{LockKey::from_complete(key()), grant().name.token(), valid_until()};
        protocol::KnownToken& known = kunci::detail::TokenAccess::known(token);
        known.fencing_token = fencing_token();
        known.taken_until = grant().taken_until;
        if (home_.is_of_this_process()) {
            const std::lock_guard lock{mutex_};
            tenure_.share_token();
            known.traces = tenure_.traces();
        }
        return token;
    }

    /// Ends the tenure. Returns true if the lock was ours until now, false if the tenure had already ended.
    /// After a failure the call can be repeated. Once it returns, no refresh of this tenure is ever sent.
    ///
    /// In an observer or a stop callback on a background thread, a lost lease is released without waiting.
    [[nodiscard]] bool release(std::error_code* error) override {
        return report(
            home_.is_of_this_process() ? release_within(grant().operation_timeout) : protocol::Result{},
            error);
    }

    void abandon() noexcept override {
        if (!home_.is_of_this_process()) return leave_to_parent();
        if (is_done_.load(std::memory_order_acquire)) return;
        const kunci::detail::CancellationDeferred deferred;
        try {
            static_cast<void>(release_within(grant().terms().destructor_timeout()));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; left to the releaser or the TTL
        }
        if (is_done_.load(std::memory_order_acquire)) return;
        leave_to_background();
        stop_refreshing();
        cancel_refresh_events();
        if (on_background_thread) {
            // Called from a stop callback, so do not wait: the callbacks of two locks may each destroy the
            // other's guard.
            client_->loss_timer().cancel(*this);
            if (Extras* extras = find_extras()) extras->notifier.notify_observer_early(*client_, key());
        } else {
            client_->loss_timer().cancel_and_wait(*this);
            client_->loss_executor().finish(*this);
        }
    }

    std::optional<TimePoint> poll(TimePoint now) override {
        std::unique_lock lock{mutex_};
        const bool held = tenure_.held(now);
        publish();
        const TimePoint valid_until = tenure_.valid_until();
        const bool overslept = tenure_.wake_at() <= now;
        const bool hurried = tenure_.refresh_if_older(client_->transport().new_server_at(), now);
        lock.unlock();
        if (held) {
            if (overslept) refresher().wake();
            if (hurried) refresher().poll_now(*this);
            return valid_until;
        }
        announce_loss();
        clean_up(std::unique_lock{mutex_});
        return std::nullopt;
    }

  private:
    using Result = protocol::Result;
    using Mutex = kunci::detail::SmallMutex;

    /// Borrows the lease from the tenure while one thread releases it. Lives on that thread's stack.
    struct Releasing {
        explicit Releasing(TenureKeeper& k) : keeper{k}, lease{k.begin_release()} {}
        Releasing(const Releasing&) = delete;
        Releasing& operator=(const Releasing&) = delete;
        ~Releasing() {
            const std::lock_guard lock{keeper.mutex_};
            keeper.tenure_.end_release(std::move(lease));
        }

        TenureKeeper& keeper;
        protocol::Lease lease;
    };
    [[nodiscard]] protocol::Lease begin_release() {
        const std::lock_guard lock{mutex_};
        return tenure_.begin_release();
    }

    /// State that most tenures never need, allocated on demand.
    struct Extras {
        LossNotifier notifier;
        std::unique_ptr<Refresher> own_refresher;  // null: the shared refresher is used
        std::unique_ptr<RefreshEvents> events;
    };

    /// Creates the extras if needed. REQUIRES: `mutex_` is held, or no other thread knows this object yet.
    [[nodiscard]] Extras& extras() {
        if (!extras_) {
            extras_ = std::make_unique<Extras>();
            if (tenure_.was_lost()) extras_->notifier.stop();  // no token exists yet, so no callback runs
        }
        return *extras_;
    }
    /// Returns null if there are no extras. Once created, they stay. Their `events` exist from the first
    /// refresh that is reported.
    [[nodiscard]] Extras* find_extras() const {
        const std::lock_guard lock{mutex_};
        return extras_.get();
    }

    /// The immutable part of the tenure. Needs no mutex.
    [[nodiscard]] const protocol::Grant& grant() const { return tenure_.grant(); }

    /// Updates `held_until_`. Call it after every step of the tenure. REQUIRES: `mutex_` is held.
    void publish() {
        const bool held = tenure_.is_held();
        held_until_.store(held ? tenure_.valid_until() : (TimePoint::min)(), std::memory_order_release);
    }

    // Checks again under the mutex. By the clock the lease has expired, but a refresh may be extending it
    // right now.
    [[nodiscard]] Duration recheck_remaining() {
        {
            const std::lock_guard lock{mutex_};
            const TimePoint now = client_->clock().now();
            const bool held = tenure_.held(now);
            publish();
            if (held) return saturating_until(now, tenure_.valid_until());
        }
        client_->loss_timer().poll_now(*this);
        return Duration::zero();
    }

    // ---- in a forked child, where mutex_ may be held by a thread that does not exist -------------------

    /// Returns whether this is a forked child. The tenure stays with the parent, so the child counts it as
    /// lost. The first call in the child notifies the observer.
    [[nodiscard]] bool notice_fork() {
        if (home_.is_of_this_process()) return false;
        if (held_until_.exchange((TimePoint::min)()) == (TimePoint::min)()) return true;
        client_->notify({.kind = Event::Kind::lost,
                         .key = key(),
                         .error = make_error_code(Errc::lease_lost),
                         .detail = "this process was forked, and the lock stays its parent's"});
        return true;
    }

    /// Drops the references to the child's connections and threads. The helpers inherited from the parent
    /// keep this object alive for ever.
    void leave_to_parent() noexcept {
        if (extras_ && extras_->own_refresher) extras_->own_refresher->leave_to_parent();
        client_ = nullptr;
    }

    // ---- ending the tenure ----------------------------------------------------------------------------

    [[nodiscard]] Result release_within(Duration time) {
        auto result = release_silently(time);
        if (!result) return {};
        client_->notify_released(key(), *result, client_->clock().now() - acquired_at_);
        return std::move(*result);
    }

    /// Releases without the event `released`. Returns nothing if the tenure is already released, or if
    /// another thread is releasing it and this thread must not wait.
    [[nodiscard]] std::optional<Result> release_silently(Duration time) {
        const auto one_at_a_time = enter_release();
        if (!one_at_a_time) return std::nullopt;
        const std::optional<bool> in_time = end();
        if (!in_time) return std::nullopt;
        if (!*in_time && on_background_thread) {
            leave_to_background();  // the application's callback must not wait for a server
            return Result{};
        }
        std::optional<Result> result{drive_release(time)};
        std::unique_lock lock{mutex_};
        // If true, neither the refresher nor the timer uses this object, and there was no loss to report.
        is_done_ = *in_time && tenure_.is_finished() && !on_background_thread;
        if (tenure_.has_remains()) clean_up(std::move(lock));
        return result;
    }

    [[nodiscard]] Result drive_release(Duration time) {
        Releasing releasing{*this};
        const TimePoint now = client_->clock().now();
        releasing.lease.release(now, saturating_add(now, time), false);
        Pump{client_->transport(), client_->clock()}.run(releasing.lease);
        cancel_refresh_events();  // after the release: a slow observer must not keep the lock taken
        return client_->conclude_release(releasing.lease);
    }

    // A releasing thread may wait for a background thread, so a background thread must not wait for it.
    [[nodiscard]] std::unique_lock<Mutex> enter_release() {
        if (on_background_thread) return std::unique_lock{release_mutex_, std::try_to_lock};
        return std::unique_lock{release_mutex_};
    }

    // Marks the lease as not held, whatever the server says, and stops its refreshes. Returns false if it had
    // already been lost. The loss is then announced here, because the timer will not poll again. Returns
    // nothing if there is nothing left to release.
    std::optional<bool> end() {
        bool in_time = false;
        {
            const std::lock_guard lock{mutex_};
            if (tenure_.is_finished()) return std::nullopt;
            in_time = tenure_.end(client_->clock().now());
            publish();
        }
        if (!in_time) announce_loss();
        stop_refreshing();
        if (on_background_thread) {
            client_->loss_timer().cancel(*this);
        } else {
            client_->loss_timer().cancel_and_wait(*this);
        }
        return in_time;
    }

    /// A background thread does not wait for replies, if the connection can submit.
    /// REQUIRES: the lease is no longer held.
    void stop_refreshing() {
        if (!grant().auto_refresh()) return;
        refresher().forget(*this, has_requests(),
                           on_background_thread ? Refresher::Answers::ignore : Refresher::Answers::await);
    }

    /// Stops the refresh events. Waits for an observer call in progress, except on a background thread, which
    /// may be the one that runs the observer.
    void cancel_refresh_events() {
        const Extras* extras = find_extras();
        if (extras == nullptr || !extras->events) return;
        if (on_background_thread) {
            client_->refresh_executor().cancel(*extras->events);
        } else {
            client_->refresh_executor().cancel_and_wait(*extras->events);
        }
    }

    [[nodiscard]] bool has_requests() const {
        const std::lock_guard lock{mutex_};
        return tenure_.has_requests();
    }

    void leave_to_background() noexcept {
        std::unique_lock lock{mutex_};
        tenure_.abandon(client_->clock().now());
        publish();
        clean_up(std::move(lock));
    }

    /// Hands the tenure's remains, if any, to the background releaser. `lock` holds `mutex_` and is unlocked
    /// afterwards.
    void clean_up(std::unique_lock<Mutex> lock) noexcept {
        try {
            if (!tenure_.has_remains()) return;
            protocol::Lease remains = tenure_.take_remains();
            lock.unlock();
            client_->give_back(remains, protocol::HolderIs::gone);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    // ---- reporting the loss ---------------------------------------------------------------------------

    // The executor runs the application's callbacks, so the thread that found the loss (often the timer) does
    // not wait for them.
    void announce_loss() noexcept {
        if (take_loss()) client_->loss_executor().submit(this->shared_from_this());
    }

    [[nodiscard]] bool take_loss() noexcept {
        const std::lock_guard lock{mutex_};
        if (!tenure_.take_loss()) return false;
        try {
            extras().notifier.note(client_->clock().now() - acquired_at_, tenure_.verdict(),
                                   client_->transport());
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the event lacks the cause
        }
        return true;
    }

    void run() noexcept override {
        if (Extras* extras = find_extras()) return extras->notifier.notify(*client_, key());
        LossNotifier notifier{std::nostopstate};
        notifier.note(client_->clock().now() - acquired_at_, nullptr, client_->transport());
        notifier.notify(*client_, key());
    }

    // ---- refreshing -----------------------------------------------------------------------------------

    [[nodiscard]] Refresher& refresher() {
        const Extras* extras = find_extras();
        return extras != nullptr && extras->own_refresher ? *extras->own_refresher : client_->refresher();
    }

    std::optional<protocol::Request> next_refresh(TimePoint now, kunci::detail::NodeSet busy,
                                                  std::uint64_t id) override {
        const std::lock_guard lock{mutex_};
        return tenure_.next_request(now, busy, id, client_->state().time_of_day());
    }

    std::optional<TimePoint> next_refresh_at(TimePoint now, kunci::detail::NodeSet busy) noexcept override {
        {
            const std::lock_guard lock{mutex_};
            if (const auto next = tenure_.next_refresh_at(now, busy)) return next;
        }
        client_->loss_timer().poll_now(*this);
        return std::nullopt;
    }

    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                    TimePoint now) noexcept override {
        const std::lock_guard lock{mutex_};
        const bool was_held = tenure_.is_held();
        const protocol::Verdict* settled = tenure_.on_outcome(node, id, outcome, now);
        publish();
        if (was_held && settled != nullptr) submit_refresh_event(*settled, now);
        // The reply may have come from the old server.
        tenure_.refresh_if_older(client_->transport().new_server_at(), now);
        tenure_.compact();
    }

    /// REQUIRES: `mutex_` is held. That ensures that no event is submitted after the tenure has ended.
    void submit_refresh_event(const protocol::Verdict& verdict, TimePoint now) noexcept {
        if (client_->options().observer == nullptr) return;
        try {
            std::unique_ptr<RefreshEvents>& events = extras().events;
            if (!events) events = std::make_unique<RefreshEvents>(*client_, key());
            const Duration left = saturating_until(now, held_until_.load(std::memory_order_relaxed));
            if (!events->note({verdict, now - acquired_at_, left})) return;
            if (!client_->refresh_executor().submit({this->shared_from_this(), events.get()})) events->drop();
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
    }

    // This order, with the bases, gives the smallest object. There is one object for each held lock.
    mutable Mutex mutex_;
    Mutex release_mutex_;
    const kunci::detail::ProcessMark home_;
    std::shared_ptr<LockClient> client_;  // null in a forked child once the guard is gone
    std::unique_ptr<Extras> extras_;      // guarded by mutex_
    const TimePoint acquired_at_;
    // Declared after the members whose initialisation may throw. Guarded by mutex_, except for its grant.
    [[no_unique_address]] protocol::Tenure tenure_;
    std::atomic<bool> is_done_{false};   // released, and no thread works on the tenure
    std::atomic<TimePoint> held_until_;  // written with mutex_ held; min: the tenure is over
};

}  // namespace kunci::driver
