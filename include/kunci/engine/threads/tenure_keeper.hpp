#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/process_mark.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/detail/stop_at_fork.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/ending.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/known_token.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/refresh_queue.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/callback_executor.hpp>
#include <kunci/engine/threads/lock_client.hpp>
#include <kunci/engine/threads/loss_notifier.hpp>
#include <kunci/engine/threads/loss_timer.hpp>
#include <kunci/engine/threads/refresh_events.hpp>
#include <kunci/engine/threads/refresher.hpp>
#include <kunci/engine/threads/shared_tenure.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <stop_token>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::detail::threads {

/// Implements a guard: connects one `protocol::Tenure` to the threads that drive it. Thread-safe. Shared by
/// the guard, the refresher, the client's loss timer and the callback executors.
///
/// Every query compares the lease with the clock, so the answer is right even if no background thread runs.
template <typename OnDemand>  // see factory.hpp
class TenureKeeper final : public std::enable_shared_from_this<TenureKeeper<OnDemand>>,
                           public HeldLock,
                           public CallbackExecutor::Task,
                           public LossTimer::Watched,
                           public protocol::Refreshable {
    using EndStep = protocol::EndStep;
    using Result = protocol::Result;

  public:
    /// `source`: the argument of a `protocol::Tenure`. If the constructor throws, `source` is unchanged.
    template <typename Source>
    TenureKeeper(std::shared_ptr<LockClient> client, Source&& source)
        : client_{std::move(client)},
          acquired_at_{client_->clock().now()},
          tenure_{std::forward<Source>(source)} {}

    /// Registers the tenure with the loss timer and with a refresher, either its own or the shared one. If
    /// memory or threads run out, releases the lock and rethrows.
    void start(bool own_refresher) try {
        const auto [refresh_at, watch_at] = first_polls(*tenure_.lock());
        const bool refreshes = grant().auto_refresh();
        // On a connection that cannot submit, a shared refresher would make each lock wait for all others.
        const bool alone = own_refresher || !client_->transport().can_submit();
        if (refreshes && alone) extras(tenure_.lock()).own_refresher = client_->make_refresher();
        client_->loss_timer().watch(this->shared_from_this(), watch_at);
        if (!refreshes) return;
        refresher().keep(this->shared_from_this(), refresh_at);
        // The loss timer has missed this guard if the server changed between the grant and now.
        const TimePoint new_server_at = client_->transport().new_server_at();
        if (!protocol::Tenure::may_be_older(new_server_at, tenure_.held_until(), grant().ttl)) return;
        tenure_.lock()->refresh_if_older(new_server_at, acquired_at_);
        refresher().poll_now(*this);
    } catch (const std::exception&) {
        withdraw();
        throw;
    }

    [[nodiscard]] std::string_view key() const { return grant().name.key(); }

    /// The first thread to see that the lease has expired marks it as lost for all threads.
    [[nodiscard]] Duration remaining() override {
        if (notice_fork()) return Duration::zero();
        const TimePoint end = tenure_.held_until();
        if (end == (TimePoint::min)()) return Duration::zero();
        const Duration left = saturating_until(client_->clock().now(), end);
        return left > Duration::zero() ? left : recheck_remaining();
    }

    [[nodiscard]] TimePoint valid_until() const override {
        return home_.is_of_this_process() ? tenure_.lock()->valid_until() : (TimePoint::min)();
    }
    [[nodiscard]] std::stop_token stop_token() override {
        return notice_fork() ? stopped_token() : extras(tenure_.lock()).notifier.stop_token();
    }
    [[nodiscard]] FencingToken fencing_token() const override { return grant().fencing_token; }
    [[nodiscard]] LockToken token() override {
        return home_.is_of_this_process() ? protocol::share_token_of(*tenure_.lock())
                                          : protocol::token_of(grant(), (TimePoint::min)());
    }

    [[nodiscard]] bool release(std::error_code* error) override {
        return report(home_.is_of_this_process() ? release_within(grant().operation_timeout) : Result{},
                      error);
    }

    void abandon() noexcept override {
        if (!home_.is_of_this_process()) return leave_to_parent();
        if (client_->is_kept_only_by_guards()) [[unlikely]]
            limit_last_round();
        if (tenure_.is_done()) return;
        const os::CancellationDeferred deferred;
        try {
            static_cast<void>(release_within(grant().terms().destructor_timeout()));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; left to the releaser or the TTL
        }
        if (tenure_.is_done()) return;
        static_cast<void>(follow(protocol::Ending::last_steps, Duration::zero()));
    }

    void withdraw() noexcept override {
        if (home_.is_of_this_process()) tenure_.lock()->give_up_least_hold();
        abandon();
    }

  private:
    using Mutex = SmallMutex;

    /// State that most tenures never need, allocated on demand.
    struct Extras {
        LossNotifier notifier;
        std::unique_ptr<Refresher> own_refresher;  // null: the shared refresher is used
        std::unique_ptr<RefreshEvents> events;     // exists from the first refresh that is reported
    };

    /// Creates the extras if needed. Once created, they stay.
    [[nodiscard]] Extras& extras(const SharedTenure::Locked& tenure) {
        if (!extras_) {
            extras_ = std::make_unique<Extras>();
            if (tenure->was_lost()) extras_->notifier.stop();  // no token exists yet, so no callback runs
        }
        return *extras_;
    }
    /// Returns null if there are no extras.
    [[nodiscard]] Extras* find_extras() const {
        const auto tenure = tenure_.lock();
        return extras_.get();
    }

    [[nodiscard]] const protocol::Grant& grant() const { return tenure_.grant(); }

    // Checks again under the mutex. By the clock the lease has expired, but a refresh may be extending it
    // right now.
    [[nodiscard]] Duration recheck_remaining() {
        {
            const auto tenure = tenure_.lock();
            const TimePoint now = client_->clock().now();
            if (tenure->held(now)) return saturating_until(now, tenure->valid_until());
        }
        client_->loss_timer().poll_now(*this);
        return Duration::zero();
    }

    // ---- in a forked child, where the tenure's mutex may be held by a thread that does not exist -------

    /// Returns whether this is a forked child. The tenure stays with the parent, so the child counts it as
    /// lost. The first call in the child notifies the observer.
    [[nodiscard]] bool notice_fork() {
        if (home_.is_of_this_process()) return false;
        if (!tenure_.end_in_child()) return true;
        client_->notify(protocol::event_of_loss(key(), protocol::words_of_fork, {}));
        return true;
    }

    /// Drops the references to the child's connections and threads. The helpers inherited from the parent
    /// keep this object alive for ever.
    void leave_to_parent() noexcept {
        if (extras_ && extras_->own_refresher) extras_->own_refresher->leave_to_parent();
        client_ = nullptr;
    }

    // ---- ending the tenure; protocol/ending.hpp has the order of the steps -----------------------------

    [[nodiscard]] Result release_within(Duration time) {
        auto result = release_silently(time);
        if (!result) return {};
        client_->notify_released(key(), *result, acquired_at_);
        return std::move(*result);
    }

    /// Releases without the event `released`. Returns nothing if the tenure is already released, or if
    /// another thread is releasing it and this thread must not wait.
    [[nodiscard]] std::optional<Result> release_silently(Duration time) {
        // A releasing thread may wait for a background thread, so a background thread must not wait for it.
        const auto one_at_a_time = on_background_thread ? std::unique_lock{release_mutex_, std::try_to_lock}
                                                        : std::unique_lock{release_mutex_};
        if (!one_at_a_time) return std::nullopt;
        const std::optional<protocol::Ending> ending = end();
        if (!ending) return std::nullopt;
        std::optional<Result> result{follow(ending->steps(), time)};
        if (ending->is_final() && !result->failure) tenure_.mark_done();
        return result;
    }

    /// Marks the lease as not held, whatever the server says. Returns nothing if it is released already.
    [[nodiscard]] std::optional<protocol::Ending> end() {
        const auto tenure = tenure_.lock();
        if (tenure->is_finished()) return std::nullopt;
        return protocol::Ending{!tenure->end(client_->clock().now()), on_background_thread};
    }

    /// Returns the result of the step `release`, which takes at most `time`. A background thread waits for no
    /// other one, which may be waiting for it: the callbacks of two locks may each destroy the other's guard.
    [[nodiscard]] Result follow(std::span<const EndStep> steps, Duration time) {
        Result result;
        for (const EndStep step : steps) {
            switch (step) {
                case EndStep::report_loss:
                    report_loss();
                    break;
                case EndStep::stop_refreshes:
                    stop_refreshes();
                    break;
                case EndStep::stop_timer:
                    stop_timer();
                    break;
                case EndStep::release:
                    result = tenure_.release(*client_, time);
                    break;
                case EndStep::stop_refresh_events:
                    stop_refresh_events();
                    break;
                case EndStep::abandon:
                    tenure_.lock()->abandon(client_->clock().now());
                    break;
                case EndStep::give_back:
                    give_back();
                    break;
                case EndStep::finish_loss_report:
                    finish_loss_report();
                    break;
            }
        }
        return result;
    }

    /// The client may end with this guard. Its last round then counts towards the time of the destructor.
    void limit_last_round() noexcept {
        client_->releaser().end_by(
            saturating_add(client_->clock().now(), grant().terms().destructor_timeout()));
    }

    void stop_timer() {
        LossTimer& timer = client_->loss_timer();
        on_background_thread ? timer.cancel(*this) : timer.cancel_and_wait(*this);
    }

    void stop_refreshes() {
        if (!grant().auto_refresh()) return;
        const bool has_requests = tenure_.lock()->has_requests();
        refresher().forget(*this, has_requests,
                           on_background_thread ? Refresher::Answers::ignore : Refresher::Answers::await);
    }

    void stop_refresh_events() {
        const Extras* extras = find_extras();
        if (extras == nullptr || !extras->events) return;
        CallbackExecutor& executor = client_->refresh_executor();
        on_background_thread ? executor.cancel(*extras->events) : executor.cancel_and_wait(*extras->events);
    }

    void give_back() noexcept {
        try {
            auto remains = tenure_.lock()->take_remains();
            if (remains) client_->give_back(*remains, protocol::HolderIs::gone);
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the key will expire
        }
    }

    void finish_loss_report() {
        if (!on_background_thread) return client_->loss_executor().finish(*this);
        if (Extras* extras = find_extras()) extras->notifier.notify_observer_early(*client_, key());
    }

    // ---- noticing and reporting the loss ---------------------------------------------------------------

    [[nodiscard]] std::pair<TimePoint, TimePoint> first_polls(const protocol::Tenure& tenure) const {
        return {tenure.wake_at(), tenure.watch_at(acquired_at_)};
    }

    [[nodiscard]] bool is_of(std::string_view lock_key) const override { return lock_key == key(); }

    std::optional<TimePoint> poll(TimePoint now) override {
        const TimePoint new_server_at = client_->transport().new_server_at();
        if (const auto watch = tenure_.lock()->watch(now, new_server_at); watch.is_held) {
            if (watch.refresh_is_late) refresher().wake();
            if (watch.refresh_is_sooner) refresher().poll_now(*this);
            return watch.again_at;
        }
        report_loss();
        give_back();
        return std::nullopt;
    }

    // The executor runs the application's callbacks, so the thread that found the loss (often the timer) does
    // not wait for them.
    void report_loss() noexcept {
        if (take_loss()) client_->loss_executor().submit(this->shared_from_this());
    }

    [[nodiscard]] bool take_loss() noexcept {
        const auto tenure = tenure_.lock();
        if (!tenure->take_loss()) return false;
        try {
            extras(tenure).notifier.note(client_->clock().now() - acquired_at_, tenure->verdict(),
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

    std::optional<protocol::Request> next_refresh(TimePoint now, NodeSet busy, std::uint64_t id) override {
        return tenure_.lock()->next_request(now, busy, id, client_->state().time_of_day());
    }

    std::optional<TimePoint> next_refresh_at(TimePoint now, NodeSet busy) noexcept override {
        const std::optional<TimePoint> next = tenure_.lock()->next_refresh_at(now, busy);
        if (!next) client_->loss_timer().poll_now(*this);
        return next;
    }

    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome,
                    TimePoint now) noexcept override {
        const auto tenure = tenure_.lock();
        const bool was_held = tenure->is_held();
        const protocol::Verdict* settled = tenure->on_outcome(node, id, outcome, now);
        tenure.publish();  // before the observer hears of it
        if (was_held && settled != nullptr) submit_refresh_event(tenure, *settled, now);
        // The reply may have come from the old server.
        tenure->refresh_if_older(client_->transport().new_server_at(), now);
        tenure->compact();
    }

    /// The mutex ensures that no event is submitted after the tenure has ended.
    void submit_refresh_event(const SharedTenure::Locked& tenure, const protocol::Verdict& verdict,
                              TimePoint now) noexcept {
        if (client_->options().observer == nullptr) return;
        try {
            std::unique_ptr<RefreshEvents>& events = extras(tenure).events;
            if (!events) events = std::make_unique<RefreshEvents>(*client_, key());
            if (!events->note({verdict, now - acquired_at_, saturating_until(now, tenure->held_until())}))
                return;
            if (!client_->refresh_executor().submit({this->shared_from_this(), events.get()})) events->drop();
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the observer misses the event
        }
    }

    // This order, with the bases, gives the smallest object. There is one object for each held lock.
    const ProcessMark home_;
    std::shared_ptr<LockClient> client_;  // null in a forked child once the guard is gone
    std::unique_ptr<Extras> extras_;      // guarded by the tenure's mutex
    const TimePoint acquired_at_;
    [[no_unique_address]] mutable SharedTenure tenure_;  // declared after the members that may throw
    Mutex release_mutex_;
};

}  // namespace kunci::detail::threads
