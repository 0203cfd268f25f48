#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <new>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// One tenure as its holder lives it: granted, kept alive, then ended by the holder or lost, and cleaned up. A state
/// machine on top of a `Lease`, without clock, thread or socket; while it is held, driven in the same way. Not thread-safe.
///
/// What it cannot do itself it gives out: its release (`begin_release`); and once each, telling the holder of a loss
/// (`take_loss`), and giving back in the background what nobody waits for (`take_remains`).
///
/// From one refresh to the next, a lease on one node is kept in compact form. Only a refresh, and what it may leave to the
/// background, need memory for the whole: if there is none, they throw `std::bad_alloc`, and can be tried again.
class Tenure {
  public:
    /// REQUIRES: `lease` is held. If this throws, it is left as it was.
    explicit Tenure(Lease&& lease) : grant_{lease.grant()} {
        if (const auto compact = lease.compact()) {
            compact_ = *compact;
        } else {
            lease_ = std::make_unique<Lease>(std::move(lease));
        }
    }

    // ---- driving it -----------------------------------------------------------------------------------

    /// As `Lease::next_request`: refreshes while it is held, nothing else. `time_of_day`: as for `Lease::mend_clock_steps`.
    [[nodiscard]] std::optional<Request> next_request(TimePoint now, kunci::detail::NodeSet busy = {},
                                                      std::optional<Duration> time_of_day = std::nullopt) {
        if (!held(now)) return std::nullopt;
        if (!lease_ && now >= grant_.refresh_until)
            compact_.refresh_at = (TimePoint::max)();  // the caller is late
        if (!lease_ && (busy.has(0) || now < compact_.refresh_at)) return std::nullopt;
        Lease& lease = expanded();
        lease.mend_clock_steps(token_is_shared_ ? std::nullopt : time_of_day);
        return lease.next_request(now, busy);
    }

    /// As `Lease::on_outcome`; null also for a refresh that succeeded when the tenure was over: it prolongs nothing. With
    /// several nodes, null for any that ends then.
    const Verdict* on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        on_time(now);
        if (!lease_) return nullptr;  // nothing was under way
        const Verdict* verdict = lease_->on_outcome(node, id, outcome, now);
        on_time(now);
        const bool in_vain = !is_held() && verdict != nullptr &&
                             (verdict->answer == Verdict::Answer::yes || lease_->terms().nodes > 1);
        return in_vain ? nullptr : verdict;
    }

    [[nodiscard]] TimePoint wake_at(kunci::detail::NodeSet busy = {}) const {
        if (lease_) return lease_->wake_at(busy);
        const TimePoint end = compact_.key.certain_until();
        return busy.has(0) ? end : (std::min)(end, compact_.refresh_at);
    }

    /// As `Lease::refresh_if_older`: for a server that may have changed at `since`.
    bool refresh_if_older(TimePoint since, TimePoint now) noexcept {
        if (!is_held()) return false;
        if (lease_) return lease_->refresh_if_older(since, now);
        const TimePoint sent_at = compact_.key.certain_until() - validity(grant_.ttl, grant_.drift_factor);
        const bool is_planned = compact_.refresh_at > now && compact_.refresh_at != (TimePoint::max)();
        if (!is_planned || sent_at >= since) return false;
        compact_.refresh_at = now;
        return true;
    }

    /// To be called when the verdict on a refresh is no longer needed: gives back the memory that it took.
    void compact() noexcept {
        if (!lease_ || !is_held()) return;
        if (const auto compact = lease_->compact()) {
            compact_ = *compact;
            lease_ = nullptr;
        }
    }

    // ---- what the holder wants ------------------------------------------------------------------------

    /// Whether it is held at this instant. Once it is not, it never is again.
    [[nodiscard]] bool held(TimePoint now) noexcept {
        on_time(now);
        return is_held();
    }

    /// Others may know the token from now on, so no refresh shortens the key any more. After a step of the server's clock, their
    /// longer refresh would leave no trace there.
    void share_token() noexcept { token_is_shared_ = true; }

    /// The holder has done: from here on it is not held, and never refreshed. Returns false if it had been lost before.
    bool end(TimePoint now) noexcept {
        if (held(now)) become(State::ended, now);
        return state_ == State::ended;
    }

    /// The lease, for its holder to release it with `Lease::release`: so that needs no memory from the heap, unless its names are
    /// long. He brings it back with `end_release`, however it went. What is under way is not waited for. REQUIRES: `end` was
    /// called.
    [[nodiscard]] Lease begin_release() {
        Lease lease = lease_ ? std::move(*lease_) : Lease{grant_, compact_};
        lease.forget_requests();
        if (was_lost()) lease.give_up_least_hold();
        lease_ = nullptr;
        is_releasing_ = true;
        return lease;
    }

    void end_release(Lease&& lease) noexcept {
        is_releasing_ = false;
        release_is_certain_ = lease.release_is_certain();
        cleaned_up_ |= release_is_certain_ && !lease.leaves_remains();
        if (cleaned_up_) return;
        try {
            lease_ = std::make_unique<Lease>(std::move(lease));
        } catch (const std::bad_alloc&) {
            cleaned_up_ = true;  // the TTL ends the key
        }
    }

    /// As `Lease::give_up_least_hold`.
    void give_up_least_hold() noexcept {
        grant_.taken_until = (TimePoint::min)();
        if (lease_) lease_->give_up_least_hold();
    }

    /// The holder is gone, or cannot wait: what is not released by now is left to the background.
    void abandon(TimePoint now) noexcept {
        end(now);
        abandoned_ = true;
    }

    // ---- what others have to do -----------------------------------------------------------------------

    /// Whether it was lost and the holder has to be told. True once.
    [[nodiscard]] bool take_loss() noexcept {
        if (state_ != State::lost) return false;
        state_ = State::told;
        return true;
    }

    /// Whether something has to be given back in the background: a tenure that was abandoned without a release that is
    /// certain, or one that is over while a command of it may yet make its key, or let it live longer.
    [[nodiscard]] bool has_remains() const {
        if (cleaned_up_ || is_held() || is_releasing_) return false;
        // Ended in time, it is its holder who releases it: somebody else would take the answer from him.
        const bool was_released = lease_ && lease_->phase() == LeasePhase::over;
        if (state_ == State::ended && !abandoned_ && !was_released) return false;
        if (abandoned_ && !release_is_certain_) return true;
        return lease_ ? lease_->leaves_remains() : compact_.key.may_revive();
    }

    /// The same, to give it back; after this there is nothing more. REQUIRES: has_remains().
    [[nodiscard]] Lease take_remains() {
        Lease remains = expanded();
        if (was_lost()) remains.give_up_least_hold();
        cleaned_up_ = true;
        return remains;
    }

    // ---- what is known --------------------------------------------------------------------------------

    /// Whether it was held when last looked at.
    [[nodiscard]] bool is_held() const noexcept { return state_ == State::held; }
    /// Whether it was over before its holder has ended it.
    [[nodiscard]] bool was_lost() const noexcept { return state_ == State::lost || state_ == State::told; }

    /// Until when the lock is, or was, certainly ours.
    [[nodiscard]] TimePoint valid_until() const noexcept { return is_held() ? certain_until() : over_since_; }

    /// Whether there is nothing more to release for the holder.
    [[nodiscard]] bool is_finished() const noexcept { return abandoned_ || release_is_certain_; }

    /// Whether a request has no outcome yet.
    [[nodiscard]] bool has_requests() const { return lease_ && lease_->has_requests(); }

    /// It never changes, also while something else does, but for `give_up_least_hold`.
    [[nodiscard]] const Grant& grant() const noexcept { return grant_; }

    /// As `Remains::traces`.
    [[nodiscard]] kunci::detail::Traces traces() const {
        if (lease_) return lease_->remains().traces();
        kunci::detail::Traces traces{.ttl = grant_.ttl};
        compact_.key.leave_traces(traces, 0);
        return traces;
    }

    /// What the last refresh has come to; null if nothing is to be said of it.
    [[nodiscard]] const Verdict* verdict() const { return lease_ ? &lease_->verdict() : nullptr; }

  private:
    enum class State : std::uint8_t {
        held,
        ended,  // by its holder, in time
        lost,   // over before that, and the holder has yet to be told
        told,   // as lost, and told
    };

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
        // Where a node has said that it is not ours, nobody knows since when.
        if (!goes_on) become(State::lost, end == (TimePoint::min)() ? now : (std::min)(now, end));
    }

    void become(State state, TimePoint since) noexcept {
        state_ = state;
        over_since_ = since;
    }

    Grant grant_;
    CompactLease compact_{};        // while lease_ is null
    std::unique_ptr<Lease> lease_;  // the whole, while it has to be known
    TimePoint over_since_ = (TimePoint::max)();
    State state_ = State::held;
    bool abandoned_ = false;
    bool is_releasing_ = false;
    bool release_is_certain_ = false;
    bool cleaned_up_ = false;
    bool token_is_shared_ = false;
};

}  // namespace kunci::protocol
