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
#include <kunci/engine/driver/failure.hpp>
#include <kunci/engine/driver/lock_client.hpp>
#include <kunci/engine/driver/loss_notifier.hpp>
#include <kunci/engine/driver/loss_timer.hpp>
#include <kunci/engine/driver/pump.hpp>
#include <kunci/engine/driver/refresh_events.hpp>
#include <kunci/engine/driver/refresher.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/engine/protocol/verdict.hpp>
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

/// What stands behind a guard: one tenure, and who drives it. All decisions are the tenure's; it is locked
/// while it computes, never during I/O. Thread-safe; shared by the guard, the refresher, the client's loss
/// timer, and who tells its loss.
///
/// Whether the lease is held is compared with the clock at every look, so it needs no thread to be true.
template <typename OnDemand>  // see factory.hpp
class TenureKeeper final : public std::enable_shared_from_this<TenureKeeper<OnDemand>>,
                           public kunci::detail::HeldLock,
                           public CallbackExecutor::Task,
                           public LossTimer::Watched,
                           public Refresher::Refreshable {
  public:
    /// REQUIRES: `lease` is held. If this throws, it is left as it was.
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

    /// Has it watched and refreshed, by a refresher of its own or by the one that all share. Throws `std::system_error` if there
    /// can be no further thread.
    void start(bool own_refresher) {
        const TimePoint refresh_at = tenure_.wake_at();  // here only this thread knows of it
        const bool refreshes = grant().auto_refresh();
        // A connection that executes one command at a time would let each lock wait for all others.
        const bool alone = own_refresher || !client_->transport().can_submit();
        if (refreshes && alone) extras().own_refresher = client_->make_refresher();
        client_->loss_timer().watch(this->shared_from_this(), held_until_.load());
        if (refreshes) refresher().keep(this->shared_from_this(), refresh_at);
    }

    [[nodiscard]] std::string_view key() const { return grant().name.key(); }

    [[nodiscard]] bool is_of(std::string_view lock_key) const override { return lock_key == key(); }

    /// Who is the first to see that the lease is over makes it so for everybody.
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
        token.fencing_token_ = fencing_token();
        token.known_.taken_until = grant().taken_until;
        if (home_.is_of_this_process()) {
            const std::lock_guard lock{mutex_};
            tenure_.share_token();
            token.known_.traces = tenure_.traces();
        }
        return token;
    }

    /// Ends the tenure: true if it was ours until now, false if it had ended before. A failure leaves it to be
    /// tried again. When it returns, no refresh of this tenure will ever be sent. On a background thread, where
    /// it is called by an observer or a stop callback, a lost lease is given back without waiting for it.
    [[nodiscard]] bool release(std::error_code* error) override {
        return report(home_.is_of_this_process() ? release_within(grant().operation_timeout) : Result{},
                      error);
    }

    void abandon() noexcept override {
        if (!home_.is_of_this_process()) return leave_to_parent();
        if (is_done_.load(std::memory_order_acquire)) return;
        const kunci::detail::CancellationDeferred deferred;
        try {
            static_cast<void>(release_within(grant().terms().farewell_timeout()));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the background does it, or the TTL
        }
        if (is_done_.load(std::memory_order_acquire)) return;
        leave_to_background();
        stop_refreshing();
        cancel_refresh_events();
        if (on_background_thread) {
            // Called from a stop callback: those of two locks may each give up the other, and must not wait for that.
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
    using Mutex = kunci::detail::SmallMutex;

    /// The lease while one thread releases it, on whose stack this is.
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

    /// What most tenures have no need of.
    struct Extras {
        LossNotifier notifier;
        std::unique_ptr<Refresher> own_refresher;  // null: it has the one that all share
        std::unique_ptr<RefreshEvents> events;
    };

    /// With mutex_ held, once others know of this.
    [[nodiscard]] Extras& extras() {
        if (!extras_) {
            extras_ = std::make_unique<Extras>();
            if (tenure_.was_lost()) extras_->notifier.stop();  // nobody can have asked for a stop token yet
        }
        return *extras_;
    }
    /// Null if there are none. Once made, they stay; the news are there from the first refresh that is told.
    [[nodiscard]] Extras* find_extras() const {
        const std::lock_guard lock{mutex_};
        return extras_.get();
    }

    /// What never changes, and needs no mutex.
    [[nodiscard]] const protocol::Grant& grant() const { return tenure_.grant(); }

    /// With mutex_ held, after every step of the tenure.
    void publish() {
        const bool held = tenure_.is_held();
        held_until_.store(held ? tenure_.valid_until() : (TimePoint::min)(), std::memory_order_release);
    }

    // The lease has run out by the clock, unless it is being prolonged at this moment.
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

    // ---- in a forked child, where a thread that is not there may hold mutex_ ---------------------------

    /// Whether this is a forked child. The tenure stays the parent's, so it is lost here: the first look tells the observer.
    [[nodiscard]] bool notice_fork() {
        if (home_.is_of_this_process()) return false;
        if (held_until_.exchange((TimePoint::min)()) == (TimePoint::min)()) return true;
        client_->notify({.kind = Event::Kind::lost,
                         .key = key(),
                         .error = make_error_code(Errc::lease_lost),
                         .detail = "this process was forked, and the lock stays its parent's"});
        return true;
    }

    /// The parent's helpers keep this object for ever, so it must not keep the child's connections and threads.
    void leave_to_parent() noexcept {
        if (extras_ && extras_->own_refresher) extras_->own_refresher->leave_to_parent();
        client_ = nullptr;
    }

    // ---- ending it ------------------------------------------------------------------------------------

    [[nodiscard]] Result release_within(Duration time) {
        auto result = release_silently(time);
        if (!result) return {};
        client_->notify_released(key(), *result, client_->clock().now() - acquired_at_);
        return std::move(*result);
    }

    /// Nothing if it has been released before, or is being released by another thread that must not be waited for.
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
        // Then there is no refresher any more, no timer looks, and there was no loss to tell.
        is_done_ = *in_time && tenure_.is_finished() && !on_background_thread;
        if (tenure_.has_remains()) clean_up(std::move(lock));
        return result;
    }

    [[nodiscard]] Result drive_release(Duration time) {
        Releasing releasing{*this};
        const TimePoint now = client_->clock().now();
        releasing.lease.release(now, saturating_add(now, time), false);
        Pump{client_->transport(), client_->clock()}.run(releasing.lease);
        cancel_refresh_events();  // not before: an observer who takes his time must not keep others out
        return client_->conclude_release(releasing.lease);
    }

    // Whoever releases may wait for a background thread, so those do not wait for him.
    [[nodiscard]] std::unique_lock<Mutex> enter_release() {
        if (on_background_thread) return std::unique_lock{release_mutex_, std::try_to_lock};
        return std::unique_lock{release_mutex_};
    }

    // From here on the lease is not held, whatever the server says; and no refresh will be sent. Returns false if it had been lost before; whoever
    // finds that tells it, since nobody will look any more. Returns nothing if there is nothing more to release.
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

    /// Once it is not held any more. A background thread waits for no answer, if the connection can submit.
    void stop_refreshing() {
        if (!grant().auto_refresh()) return;
        refresher().forget(*this, has_requests(),
                           on_background_thread ? Refresher::Answers::ignore : Refresher::Answers::await);
    }

    /// The observer hears nothing of its refreshes any more. A background thread, which may be his, does not wait for him.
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

    /// `lock`: of mutex_; it is free afterwards.
    void clean_up(std::unique_lock<Mutex> lock) noexcept {
        try {
            if (!tenure_.has_remains()) return;
            protocol::Lease remains = tenure_.take_remains();
            lock.unlock();
            client_->releaser().take(std::move(remains));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the TTL ends the key
        }
    }

    // ---- telling its loss -----------------------------------------------------------------------------

    // The application's callbacks run then, so neither the timer nor whoever found the loss waits for them.
    void announce_loss() noexcept {
        if (take_loss()) client_->loss_executor().submit(this->shared_from_this());
    }

    [[nodiscard]] bool take_loss() noexcept {
        const std::lock_guard lock{mutex_};
        if (!tenure_.take_loss()) return false;
        try {
            extras().notifier.note(client_->clock().now() - acquired_at_, tenure_.verdict(),
                                   client_->transport());
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; then it is told without the cause
        }
        return true;
    }

    void run() noexcept override {
        if (Extras* extras = find_extras()) return extras->notifier.notify(*client_, key());
        LossNotifier notifier{std::nostopstate};
        notifier.note(client_->clock().now() - acquired_at_, nullptr, client_->transport());
        notifier.notify(*client_, key());
    }

    // ---- keeping it alive -----------------------------------------------------------------------------

    [[nodiscard]] Refresher& refresher() {
        const Extras* extras = find_extras();
        return extras != nullptr && extras->own_refresher ? *extras->own_refresher : client_->refresher();
    }

    std::optional<protocol::Request> next_refresh(TimePoint now, kunci::detail::NodeSet busy) override {
        const std::lock_guard lock{mutex_};
        return tenure_.next_request(now, busy, client_->time_of_day());
    }

    std::optional<TimePoint> next_refresh_at(TimePoint now, kunci::detail::NodeSet busy) noexcept override {
        {
            const std::lock_guard lock{mutex_};
            if (tenure_.is_held()) return busy.empty() ? tenure_.wake_at() : wake_beside(busy, now);
        }
        client_->loss_timer().poll_now(*this);
        return std::nullopt;
    }

    /// What is due at a busy node is tried again, since nobody tells when that has time.
    [[nodiscard]] TimePoint wake_beside(kunci::detail::NodeSet busy, TimePoint now) const {
        const TimePoint again = saturating_add(now, grant().terms().refresh_retry_interval());
        return (std::min)(tenure_.wake_at(busy), (std::max)(tenure_.wake_at(), again));
    }

    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                    TimePoint now) noexcept override {
        const std::lock_guard lock{mutex_};
        const bool was_held = tenure_.is_held();
        const protocol::Verdict* settled = tenure_.on_outcome(node, id, outcome, now);
        publish();
        if (was_held && settled != nullptr) submit_refresh_event(*settled, now);
        // The old server may have answered.
        tenure_.refresh_if_older(client_->transport().new_server_at(), now);
        tenure_.compact();
    }

    /// With mutex_ held, so that nothing of it is told any more once the tenure is over.
    void submit_refresh_event(const protocol::Verdict& verdict, TimePoint now) noexcept {
        if (client_->options().observer == nullptr) return;
        try {
            std::unique_ptr<RefreshEvents>& events = extras().events;
            if (!events) events = std::make_unique<RefreshEvents>(*client_, key());
            const Duration left = saturating_until(now, held_until_.load(std::memory_order_relaxed));
            if (!events->note({verdict, now - acquired_at_, left})) return;
            if (!client_->refresh_executor().submit({this->shared_from_this(), events.get()})) events->drop();
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; then the observer misses it
        }
    }

    // In this order, with the bases, they take the least room: there are as many of these as locks are held.
    mutable Mutex mutex_;
    Mutex release_mutex_;
    const kunci::detail::ProcessMark home_;
    std::shared_ptr<LockClient> client_;  // null in a forked child, once the guard is gone
    std::unique_ptr<Extras> extras_;      // guarded by mutex_
    const TimePoint acquired_at_;
    // Behind what may throw; guarded by mutex_, but for its grant.
    [[no_unique_address]] protocol::Tenure tenure_;
    std::atomic<bool> is_done_{false};   // released, and nothing of it runs
    std::atomic<TimePoint> held_until_;  // written with mutex_ held; min: it is over
};

/// What stands behind a new guard, at work. If there is no memory or no thread for it, the lock is given back, and what was
/// wrong is thrown. REQUIRES: `lease` is held.
template <typename OnDemand>
[[nodiscard]] std::shared_ptr<TenureKeeper<OnDemand>> keep(const std::shared_ptr<LockClient>& client,
                                                           protocol::Lease&& lease, bool own_refresher) {
    LockClient::CleanUp clean_up{*client, lease};
    auto keeper = std::make_shared<TenureKeeper<OnDemand>>(client, std::move(lease));
    clean_up.dismiss();
    try {
        keeper->start(own_refresher);
    } catch (const std::exception&) {
        keeper->withdraw();
        throw;
    }
    return keeper;
}

}  // namespace kunci::driver
