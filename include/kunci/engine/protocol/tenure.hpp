#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/immortal.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/refresh/refresh_plan.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/token_state/key_on_nodes.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <new>
#include <optional>
#include <utility>

namespace kunci::detail::protocol {

/// One tenure from the holder's point of view: it is granted, refreshed, ended by the holder or lost, and
/// cleaned up. A state machine on top of a `Lease`: it uses no clock, thread or socket. While it is held, it
/// is driven like a `Lease`. Not thread-safe.
///
/// It leaves four jobs to the driver:
/// - running the release (`begin_release`);
/// - notifying the holder of a loss, once (`take_loss`);
/// - notifying the observer of any other end, once (`take_end`);
/// - releasing in the background what no caller waits for (`take_remains`).
///
/// A lease on one node is kept in compact form, for as long as all goes well. `next_request`, `begin_release` and
/// `take_remains` may have to allocate for the full `Lease`. Without memory they throw `std::bad_alloc`, and
/// can be retried.
class Tenure {
  public:
    /// REQUIRES: `lease` was granted, and its release has not begun. If this throws, `lease` is unchanged.
    explicit Tenure(Lease&& lease) : grant_{lease.grant()} {
        if (const auto compact = lease.compact()) {
            compact_ = *compact;
        } else {
            lease_ = std::make_unique<Lease>(std::move(lease));
        }
        KUNCI_ASSERT(check_invariants());
    }

    /// See `PlainAcquire::compact_lease`.
    explicit Tenure(std::pair<Grant, CompactLease>&& lease) noexcept
        : grant_{std::move(lease.first)}, compact_{lease.second} {
        KUNCI_ASSERT(check_invariants());
    }

    // ---- interface for the driver --------------------------------------------------------------------

    /// Like `Lease::next_request`, but returns requests only while the tenure is held. `time_of_day`: see
    /// `Lease::mend_clock_steps`. `backlogged`: see `Lease::withhold_acquires_from`.
    [[nodiscard]] std::optional<Request> next_request(TimePoint now, NodeSet busy = {},
                                                      std::optional<std::uint64_t> id = std::nullopt,
                                                      std::optional<Duration> time_of_day = std::nullopt,
                                                      NodeSet backlogged = {}) {
        if (!held(now) || is_refreshing_) return std::nullopt;
        if (!lease_ && now >= grant_.refresh_until)
            compact_.refresh_at = TimePoint::max();  // the caller is late
        if (!lease_ && (busy.has(0) || now < compact_.refresh_at)) return std::nullopt;
        if (token_is_shared_) time_of_day.reset();
        if (!lease_ && PlainRefresh::fits(compact_))
            return begin_plain_refresh(now, id.value_or(1), time_of_day);
        Lease& lease = expanded();
        lease.mend_clock_steps(time_of_day);
        lease.withhold_acquires_from(backlogged);
        KUNCI_ASSERT(check_invariants());
        return lease.next_request(now, busy, id);
    }

    /// Like `Lease::on_outcome`. Also returns null for a refresh that succeeds after the tenure is over,
    /// because it extends nothing.
    /// REQUIRES: each outcome is passed once. The id of a `PlainRefresh` is not kept, to save memory.
    template <typename OnDemand = void>  // so that only a file with the engine makes the immortal object
    const Verdict* on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        on_time(now);
        if (std::exchange(is_refreshing_, false) && !lease_ && end_plain_refresh(id, outcome, now))
            return &immortal<Refreshed<OnDemand>>();
        if (!lease_) return nullptr;
        const Verdict* verdict = lease_->on_outcome(node, id, outcome, now);
        on_time(now);
        KUNCI_ASSERT(check_invariants());
        const bool in_vain = !is_held() && verdict != nullptr && verdict->answer == Verdict::Answer::yes;
        return in_vain ? nullptr : verdict;
    }

    [[nodiscard]] TimePoint wake_at(NodeSet busy = {}) const {
        if (lease_) return lease_->wake_at(busy);
        const TimePoint end = compact_.key.certain_until();
        return busy.has(0) || is_refreshing_ ? end : std::min(end, compact_.refresh_at);
    }

    /// When to call `next_request` again. Empty if the tenure is over. A refresh that is due at a busy node is
    /// retried after an interval, because nothing signals when the node is free again.
    [[nodiscard]] std::optional<TimePoint> next_refresh_at(TimePoint now, NodeSet busy) const {
        if (!is_held()) return std::nullopt;
        if (busy.empty()) return wake_at();
        const TimePoint again = saturating_add(now, grant_.terms().refresh_retry_interval());
        return std::min(wake_at(busy), std::max(wake_at(), again));
    }

    /// Like `Lease::refresh_if_older`. For a server that may have changed at `since`.
    bool refresh_if_older(TimePoint since, TimePoint now) noexcept {
        if (!is_held() || since == TimePoint::min()) return false;
        if (lease_) return lease_->refresh_if_older(since, now);
        const bool is_planned = compact_.refresh_at > now && compact_.refresh_at != TimePoint::max();
        if (!is_planned || grant_.confirmed_at(certain_until()) >= since) return false;
        compact_.refresh_at = now;
        return true;
    }

    /// Like `Lease::send_heartbeat_if_older`. Returns false if memory has run out.
    // NOLINTNEXTLINE(bugprone-exception-escape): the key was valid when the lock was taken
    bool send_heartbeat_if_older(NodeIndex node, TimePoint since, TimePoint now) noexcept try {
        if (!is_held() || now >= grant_.refresh_until) return false;
        if (!lease_ && (compact_.refresh_at <= now || is_refreshing_)) return false;
        if (!lease_ && grant_.confirmed_at(certain_until()) >= since) return false;
        return expanded().send_heartbeat_if_older(node, since, now);
    } catch (const std::bad_alloc&) {
        return false;
    }

    /// Whether a new guard's grant may be older than `since`. If not, it can skip `refresh_if_older`.
    [[nodiscard]] static bool may_be_older(TimePoint since, TimePoint held_until, Duration ttl) noexcept {
        return since != TimePoint::min() && saturating_add(since, ttl) > held_until;
    }

    /// What the loss timer finds.
    struct Watch {
        bool is_held;
        bool refresh_is_late;    ///< The refresher may have overslept, as after a suspension.
        bool refresh_is_sooner;  ///< The next refresh was moved forward.
        TimePoint again_at;      ///< See `watch_at`.
    };
    /// Notices a loss. `new_server_at`: see `refresh_if_older`.
    [[nodiscard]] Watch watch(TimePoint now, TimePoint new_server_at) noexcept {
        const bool is_held = held(now);
        const bool is_late = wake_at() <= now;
        return {is_held, is_late, refresh_if_older(new_server_at, now), watch_at(now)};
    }

    /// When to call `watch` next: at the last tick before the lease expires, and only then at the expiry itself.
    /// Most leases have been refreshed by that tick. So they share one wake-up instead of causing one each.
    [[nodiscard]] TimePoint watch_at(TimePoint now) const noexcept {
        const TimePoint end = held_until();
        if (!grant_.auto_refresh() || end <= now) return end;
        const TimePoint tick = RefreshPlan::last_tick(grant_.terms().refresh_interval(), end);
        return tick > now ? tick : end;
    }

    /// Frees the full `Lease` if the compact form is enough. Call it when the verdict on a refresh is no
    /// longer needed.
    void compact() noexcept {
        if (!lease_ || !is_held()) return;
        if (const auto compact = lease_->compact()) {
            compact_ = *compact;
            lease_ = nullptr;
        }
        KUNCI_ASSERT(check_invariants());
    }

    // ---- operations of the holder --------------------------------------------------------------------

    /// Whether the tenure is held at `now`. Once false, it stays false.
    [[nodiscard]] bool held(TimePoint now) noexcept {
        on_time(now);
        return is_held();
    }

    /// Records that other code may know the token. From now on, no refresh shortens the key. After a step
    /// back of the server's clock, a longer refresh by that code would leave no trace on the server.
    /// Shortening the key would then cut that lease short.
    void share_token() noexcept { token_is_shared_ = true; }

    /// Ends the tenure for the holder: it is no longer held, and never refreshed again. Returns false if it
    /// was lost before.
    bool end(TimePoint now) noexcept {
        if (held(now)) become(State::ended, now);
        return state_ == State::ended;
    }

    /// Hands the lease to the holder, which releases it with `Lease::release`. Returning it by value lets a
    /// release work without heap memory, unless the key or token is long. Requests in flight are not awaited.
    /// The holder must pass the lease to `end_release`, whatever the result.
    [[nodiscard]] Lease begin_release() {
        KUNCI_ASSERT(!is_held());
        Lease lease = lease_ ? std::move(*lease_) : Lease{grant_, compact_};
        lease.forget_requests();
        if (was_lost()) lease.give_up_least_hold();
        lease_ = nullptr;
        is_refreshing_ = false;
        is_releasing_ = true;
        KUNCI_ASSERT(check_invariants());
        return lease;
    }

    /// Returns true if the holder may send a `PlainRelease` now. It must then call `end_plain_release`, unless
    /// it goes on with `begin_release`.
    [[nodiscard]] bool begin_plain_release(TimePoint now) {
        KUNCI_ASSERT(!is_held());
        KUNCI_ASSERT(!is_releasing_);
        is_releasing_ =
            !lease_ && !grant_.was_queued && PlainRelease::fits(key_on_nodes(), grant_.taken_until, now);
        KUNCI_ASSERT(check_invariants());
        return is_releasing_;
    }

    void end_plain_release(bool released) noexcept {
        is_releasing_ = false;
        if (released) release_is_certain_ = cleaned_up_ = true;
        KUNCI_ASSERT(check_invariants());
    }

    void end_release(Lease&& lease) noexcept {
        KUNCI_ASSERT(is_releasing_);
        KUNCI_ASSERT(lease.release_has_begun());
        is_releasing_ = false;
        release_is_certain_ = lease.release_is_certain();
        cleaned_up_ |= release_is_certain_ && !lease.owes_a_release(HolderIs::there);
        // The holder may repeat a failed release even if the background has a copy. Only the lease can then tell
        // whether the lock was still ours.
        const bool keeps_lease = !cleaned_up_ || (!release_is_certain_ && !was_lost());
        try {
            if (keeps_lease) lease_ = std::make_unique<Lease>(std::move(lease));
        } catch (const std::bad_alloc&) {
            cleaned_up_ = true;  // the key expires by its TTL
        }
        KUNCI_ASSERT(check_invariants());
    }

    /// See `Lease::give_up_least_hold`.
    void give_up_least_hold() noexcept {
        grant_.taken_until = TimePoint::min();
        if (lease_) lease_->give_up_least_hold();
    }

    /// Call when the holder is gone or cannot wait. Anything not released yet is left to the background.
    void abandon(TimePoint now) noexcept {
        end(now);
        abandoned_ = true;
        KUNCI_ASSERT(check_invariants());
    }

    // ---- jobs for the driver -------------------------------------------------------------------------

    /// Returns true once after the tenure is lost. The caller must then notify the holder.
    [[nodiscard]] bool take_loss() noexcept {
        if (state_ != State::lost) return false;
        state_ = State::reported;
        KUNCI_ASSERT(check_invariants());
        return true;
    }

    /// Returns true once after the holder has ended the tenure. The caller's event is then the last one. A lost
    /// tenure has the event of its loss for that.
    [[nodiscard]] bool take_end() noexcept {
        return state_ == State::ended && !std::exchange(end_is_taken_, true);
    }

    /// Call if the observer has not heard of the grant. It must not hear of an end then.
    void keep_end_quiet() noexcept { end_is_taken_ = true; }

    /// Whether something must be released in the background. See `Lease::owes_a_release`.
    [[nodiscard]] bool has_remains() const {
        if (cleaned_up_ || is_held() || is_releasing_) return false;
        // A holder that ended in time releases the lease itself. A background release could get there first,
        // and the holder's release would then report "not ours".
        // After a loss, it would cut short the `lock_delay` in which the holder stops.
        const bool is_left_to_holder = state_ == State::ended || grant_.name.lock_delay() > Duration::zero();
        const bool was_released = lease_ && lease_->phase() == LeasePhase::over;
        if (is_left_to_holder && !abandoned_ && !was_released) return false;
        return owes_a_release(holder());
    }

    /// Returns the lease to release in the background, if `has_remains()`. That is false afterwards, unless some keys
    /// are left to the holder.
    [[nodiscard]] std::optional<Lease> take_remains() {
        if (!has_remains()) return std::nullopt;
        std::optional<Lease> remains{expanded()};
        if (was_lost()) remains->give_up_least_hold();
        cleaned_up_ = !remains->leaves_keys_to(holder());
        KUNCI_ASSERT(check_invariants());
        return remains;
    }

    // ---- state ---------------------------------------------------------------------------------------

    /// Whether the tenure was held at the last call that took `now`.
    [[nodiscard]] bool is_held() const noexcept { return state_ == State::held; }
    [[nodiscard]] HolderIs holder() const noexcept { return abandoned_ ? HolderIs::gone : HolderIs::there; }
    /// Whether the tenure was lost before the holder ended it.
    [[nodiscard]] bool was_lost() const noexcept {
        return state_ == State::lost || state_ == State::reported;
    }

    /// Until when the lock is, or was, certainly ours.
    [[nodiscard]] TimePoint valid_until() const noexcept { return is_held() ? certain_until() : over_since_; }

    /// Like `valid_until()` while the tenure is held. Afterwards `TimePoint::min()`.
    [[nodiscard]] TimePoint held_until() const noexcept {
        return is_held() ? certain_until() : TimePoint::min();
    }

    /// Until when `node` certainly holds our token. `TimePoint::min()` once it has replied that it does not.
    [[nodiscard]] TimePoint certain_until(NodeIndex node) const noexcept {
        return lease_ ? lease_->certain_until(node) : compact_.key.certain_until();
    }

    /// Whether the holder has nothing left to release.
    [[nodiscard]] bool is_finished() const noexcept { return abandoned_ || release_is_certain_; }

    /// Whether the key may still stand, though the holder has yet to release it.
    [[nodiscard]] bool may_have_key(TimePoint now) const {
        KUNCI_ASSERT(!is_held());
        // A refresh without a reply may have come at the very end.
        if (is_finished() || now >= saturating_add(over_since_, grant_.key_ttl())) return false;
        return owes_a_release(HolderIs::gone);
    }

    /// Whether a request is in flight.
    [[nodiscard]] bool has_requests() const { return is_refreshing_ || (lease_ && lease_->has_requests()); }

    /// Only `give_up_least_hold` changes the grant, so it may be read while another thread makes other calls.
    [[nodiscard]] const Grant& grant() const noexcept { return grant_; }

    /// See `Lease::key_on_nodes`.
    [[nodiscard]] KeyOnNodes key_on_nodes() const {
        if (lease_) return lease_->key_on_nodes();
        KeyOnNodes key_on_nodes{.ttl = grant_.key_ttl()};
        compact_.key.add_to(key_on_nodes, 0);
        return key_on_nodes;
    }

    /// The verdict on the last refresh; null if there is nothing to report.
    [[nodiscard]] const Verdict* verdict() const { return lease_ ? &lease_->verdict() : nullptr; }

  private:
    enum class State : std::uint8_t {
        held,
        ended,     // by the holder, before it expired
        lost,      // before the holder ended it; not reported yet
        reported,  // lost, and reported to the holder
    };

    template <typename OnDemand>
    struct Refreshed : Verdict {
        Refreshed() : Verdict{.answer = Answer::yes, .in_reply = true} {}
    };

    [[nodiscard]] bool owes_a_release(HolderIs holder) const {
        return lease_ ? lease_->owes_a_release(holder)
                      : compact_.key.is_owed_a_release(holder == HolderIs::there);
    }

    /// The refresh counts as unanswered until its outcome comes. So whatever happens meanwhile allows for it.
    [[nodiscard]] std::optional<Request> begin_plain_refresh(TimePoint now, std::uint64_t id,
                                                             std::optional<Duration> time_of_day) {
        auto request = PlainRefresh{grant_, certain_until(), now}.request(id, time_of_day);
        compact_.key.note_unanswered(Verb::refresh);
        compact_.refresh_at = now;
        is_refreshing_ = true;
        KUNCI_ASSERT(check_invariants());
        return request;
    }

    /// Returns true if the lease was extended. Otherwise `lease_` awaits the outcome, unless memory has run out.
    // NOLINTNEXTLINE(bugprone-exception-escape): the key was valid when the lock was taken
    [[nodiscard]] bool end_plain_refresh(std::uint64_t id, const Outcome& outcome, TimePoint now) noexcept {
        const PlainRefresh plain{grant_, certain_until(), compact_.refresh_at};
        if (is_held() && PlainRefresh::is_granted_by(outcome)) {
            compact_ = plain.lease_after();
            KUNCI_ASSERT(check_invariants());
            return true;
        }
        try {
            auto lease = std::make_unique<Lease>(grant_, plain.lease_before());
            catch_up(*lease, plain.sent_at, nullptr, now, NodeSet{}, id);
            lease_ = std::move(lease);
        } catch (const std::bad_alloc&) {
            compact_.refresh_at = saturating_add(now, grant_.terms().refresh_retry_interval());
        }
        KUNCI_ASSERT(check_invariants());
        return false;
    }

    [[nodiscard]] Lease& expanded() {
        if (!lease_) lease_ = std::make_unique<Lease>(grant_, compact_);
        return *lease_;
    }

    [[nodiscard]] TimePoint certain_until() const noexcept {
        return lease_ ? lease_->valid_until() : compact_.key.certain_until();
    }

    void on_time(TimePoint now) noexcept {
        if (!is_held()) return;
        const TimePoint end = certain_until();
        if (lease_) lease_->on_time(now);
        const bool goes_on = lease_ ? lease_->phase() == LeasePhase::held : now < end;
        // If a node replied that the key is not ours, the time of the loss is unknown.
        if (!goes_on) become(State::lost, end == TimePoint::min() ? now : std::min(now, end));
    }

    void become(State state, TimePoint since) noexcept {
        state_ = state;
        over_since_ = since;
        KUNCI_ASSERT(check_invariants());
    }

    [[nodiscard]] bool check_invariants() const {
        KUNCI_ASSERT(lease_ || compact_.key.is(KeyRecord::KeyState::ours) || !is_held());
        KUNCI_ASSERT(!lease_ || lease_->try_state() == LeaseTry::granted);
        KUNCI_ASSERT(!lease_ || !lease_->release_has_begun() || !is_held());
        KUNCI_ASSERT(!is_held() || over_since_ == TimePoint::max());
        KUNCI_ASSERT(!is_held() || !(abandoned_ || is_releasing_ || release_is_certain_ || cleaned_up_));
        KUNCI_ASSERT(!is_refreshing_ || compact_.key.may_revive());
        KUNCI_ASSERT(!is_refreshing_ || !lease_ || !is_held());
        KUNCI_ASSERT(!is_releasing_ || !(lease_ || is_refreshing_));
        return true;
    }

    Grant grant_;
    // Used while lease_ is null. Invariant: its key is ours then, if the tenure is held.
    // It is empty if the lease has never been compact, as on a Redlock.
    CompactLease compact_{};
    // The full state, while it is needed. Invariant: it was granted, and is not released while the tenure is held.
    std::unique_ptr<Lease> lease_;
    // Invariant: max while the tenure is held.
    TimePoint over_since_ = TimePoint::max();
    // Invariant: while it is `held`, the tenure is not abandoned, being released, released or cleaned up.
    State state_ = State::held;
    bool abandoned_ = false;
    // A `PlainRefresh` is in flight, since `compact_.refresh_at`.
    // Invariant: `compact_` counts it as unanswered, and a held tenure has no lease_ meanwhile.
    bool is_refreshing_ = false;
    // Invariant: the holder has the only lease meanwhile, so lease_ is null, and no refresh is awaited.
    bool is_releasing_ = false;
    bool release_is_certain_ = false;
    bool cleaned_up_ = false;
    bool token_is_shared_ = false;
    bool end_is_taken_ = false;
};

}  // namespace kunci::detail::protocol
