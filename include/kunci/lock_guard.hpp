#pragma once

#include <kunci/detail/engine.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <stop_token>
#include <system_error>
#include <utility>

namespace kunci {

class LockOperations;

/// Holds a lock for a scope: keeps it alive in the background, says when it is lost, and releases it at the end.
///
/// Move-only. Obtained from `lock` or `try_lock`; it may be moved to another thread, and outlive the lock object
/// that it came from. `held`, `remaining`, `valid_until`, `stop_token`, `token` and `release` may be called from
/// several threads at once; moving and destroying may not run beside them. A guard that was moved from holds
/// nothing.
///
/// In a forked child the lock is lost, since it stays the parent's: so call daemon(3) before locking. `held()` is false there,
/// and stop tokens have stopped (those from before the fork only with libstdc++). The observer is told `lost` when the child first
/// calls `held`, `remaining` or `stop_token`. Stop callbacks that were registered before the fork run in the parent only, so that
/// a holder can start other programs.
class LockGuard {
  public:
    LockGuard(LockGuard&&) noexcept = default;

    /// Releases what this guard held before, as the destructor would.
    LockGuard& operator=(LockGuard&& other) noexcept {
        LockGuard taken{std::move(other)};
        std::swap(tenure_, taken.tenure_);
        return *this;
    }

    LockGuard(const LockGuard&) = delete;
    LockGuard& operator=(const LockGuard&) = delete;

    /// Stops the refresher and releases the lock. Never throws, and is back within one refresh that is under
    /// way and one release, whatever the server does: each takes at most `operation_timeout`, and never more than 5 s.
    /// What could not be released by then, or may yet be executed, is released in the background, for one TTL. A loss
    /// is told before it returns: it waits for the stop callbacks, and these must not wait for it; and so for the observer, if he
    /// is being told of a refresh.
    ~LockGuard() {
        if (tenure_) tenure_->abandon();
    }

    /// Whether the lock is certainly ours at this instant: false from `valid_until()` on, and for ever once it
    /// was lost or released. It asks the clock, not the server, and depends on no thread.
    /// A process can be paused right behind this call: critical writes also need a check at the resource.
    [[nodiscard]] bool held() const { return remaining() > Duration::zero(); }

    /// How much of the lease is left; 0 if it is not held.
    [[nodiscard]] Duration remaining() const { return tenure_ ? tenure_->remaining() : Duration::zero(); }

    /// The instant, of the lock's clock, up to which the lock is certainly ours unless it is refreshed again.
    [[nodiscard]] TimePoint valid_until() const {
        return tenure_ ? tenure_->valid_until() : (TimePoint::min)();
    }

    /// Stops when the lock is lost, not when it is released. Its callbacks run on a thread of the client that tells
    /// losses, or on the one that destroys this guard. They may take their time: only that destructor waits for them, and
    /// the event `lost`. They may release or destroy this guard, which then goes on in the background. Throws only what memory
    /// throws.
    [[nodiscard]] std::stop_token stop_token() const {
        return tenure_ ? tenure_->stop_token() : std::stop_token{};
    }

    /// The number of this tenure, for the check at the resource; it stays what it is when the lock is lost or released. Empty if
    /// the lock was taken without `LockOptions::fencing`: then every check refuses it.
    [[nodiscard]] FencingToken fencing_token() const {
        return tenure_ ? tenure_->fencing_token() : FencingToken{};
    }

    /// This tenure as a value. It holds the secret, and does not keep the lock.
    /// REQUIRES: the guard was not moved from.
    [[nodiscard]] LockToken token() const { return tenure_->token(); }

    /// Releases now. True: it was ours until now, and is free. False: it was not ours any more (expired, taken,
    /// or released before). When it returns or throws, `held()` is false, and no refresh of this tenure will
    /// ever be sent. Throws an `Error` if no answer tells which; then it may be called again.
    [[nodiscard]] bool release() { return tenure_ && tenure_->release(nullptr); }

    /// As release(), but reports through `error`, and then returns false. Throws only what memory throws.
    [[nodiscard]] bool release(std::error_code& error) {
        error.clear();
        return tenure_ && tenure_->release(&error);
    }

  private:
    friend class DistributedMutex;
    friend class LockOperations;

    explicit LockGuard(std::shared_ptr<detail::HeldLock> tenure) : tenure_{std::move(tenure)} {}

    /// Releases a lock that was never used, without its `hold_at_least`. REQUIRES: the guard was not moved from.
    void withdraw() noexcept { std::exchange(tenure_, nullptr)->withdraw(); }

    std::shared_ptr<detail::HeldLock> tenure_;
};

}  // namespace kunci
