#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <span>
#include <stop_token>
#include <system_error>
#include <utility>

namespace kunci {

class LockOperations;

/// Holds a lock for a scope. The guard refreshes the lock in the background, reports its loss, and releases
/// it in the destructor. `LockOperations::lock()` and `LockOperations::try_lock()` create guards.
///
///     auto guard = locks.lock("report", {.ttl = 10s});
///     while (guard.held() && has_work()) do_some_work();
///
/// A guard is move-only, and a moved-from guard holds nothing. It may be moved to another thread, and may
/// outlive its lock client. All member functions are thread-safe, except for moving and destruction.
///
/// In a forked child the lock counts as lost, because it still belongs to the parent. So call daemon(3)
/// before you lock. In the child:
/// - `held()` returns false.
/// - Stop tokens are stopped. For tokens obtained before the fork, this works only with libstdc++.
/// - The observer receives `Event::Kind::lost` at the first call of `held()`, `remaining()` or
///   `stop_token()`.
/// - Stop callbacks registered before the fork do not run, so a holder can safely start other programs.
class LockGuard {
  public:
    /// Takes over the lock of another guard, which then holds nothing.
    LockGuard(LockGuard&&) noexcept = default;

    /// Releases this guard's lock as the destructor would, and takes over the lock of `other`.
    LockGuard& operator=(LockGuard&& other) noexcept {
        LockGuard taken{std::move(other)};
        std::swap(tenure_, taken.tenure_);
        return *this;
    }

    LockGuard(const LockGuard&) = delete;
    LockGuard& operator=(const LockGuard&) = delete;

    /// Stops refreshing and releases the lock. Never throws.
    ///
    /// It waits for at most one refresh in flight and one release, whatever the server does. Each takes at
    /// most `ClientOptions::operation_timeout`, and never more than 5 s. If the release fails, or an earlier
    /// command may still be executed, a background thread repeats the release for up to one TTL.
    ///
    /// If the lock was lost, the loss is reported before the destructor returns. The destructor therefore
    /// waits for the stop callbacks. It also waits for the observer, if that is handling a refresh of this
    /// lock. These callbacks must not wait for the destructor. If several stop callbacks destroy their guards at once,
    /// the observer may hear of a loss later, at the latest in the destructor of the lock client.
    ~LockGuard() {
        if (tenure_) abandon({});
    }

    /// Returns true if the lock is certainly held at this instant. It is false from `valid_until()` on, and
    /// stays false after a loss or a release. It reads the clock, and depends on neither the server nor a
    /// background thread.
    ///
    /// The process can be paused right after this call. A critical write therefore also needs a check at the
    /// resource: see `fencing_token()`.
    [[nodiscard]] bool held() const { return remaining() > Duration::zero(); }

    /// Returns the time left of the lease, or 0 if the lock is not held.
    [[nodiscard]] Duration remaining() const { return tenure_ ? tenure_->remaining() : Duration::zero(); }

    /// Returns the time until which the lock is certainly held, on the client's clock. Each successful
    /// refresh moves it forward.
    [[nodiscard]] TimePoint valid_until() const {
        return tenure_ ? tenure_->valid_until() : TimePoint::min();
    }

    /// Returns a token that is stopped when the lock is lost. A release does not stop it. Throws only
    /// `std::bad_alloc`.
    ///
    /// Stop callbacks run on a background thread of the client, or on the thread that destroys this guard.
    /// They may be slow: they delay only the event `Event::Kind::lost` and the destructors of this guard and
    /// its client. But each one that blocks takes a thread. A callback may release or destroy this guard. The
    /// release then continues in the background.
    [[nodiscard]] std::stop_token stop_token() const {
        return tenure_ ? tenure_->stop_token() : std::stop_token{};
    }

    /// Returns the fencing token of this tenure, for the check at the resource. It does not change when the
    /// lock is lost or released. It is empty if `LockOptions::fencing` was off, and every check then rejects
    /// it.
    [[nodiscard]] FencingToken fencing_token() const {
        return tenure_ ? tenure_->fencing_token() : FencingToken{};
    }

    /// Returns this tenure as a `LockToken`. The token contains the secret, but does not keep the lock alive.
    ///
    /// REQUIRES: the guard was not moved from.
    [[nodiscard]] LockToken token() const {
        KUNCI_ASSERT(tenure_ != nullptr);
        return tenure_->token();
    }

    /// Releases the lock now. Returns true if it was held until now. Returns false if it had expired, had
    /// been taken over, or was already released. Throws an `Error` if the result is unknown or the server
    /// failed. The call may then be repeated.
    ///
    /// In every case `held()` is false afterwards, and no further refresh of this tenure is sent. A released
    /// lock is free at once, unless `LockOptions::hold_at_least` keeps it taken.
    [[nodiscard]] bool release() { return tenure_ && tenure_->release(nullptr); }

    /// Like `release()`, but on failure sets `error` and returns false. Throws only `std::bad_alloc`.
    [[nodiscard]] bool release(std::error_code& error) {
        error.clear();
        return tenure_ && tenure_->release(&error);
    }

  private:
    friend class DistributedMutex;
    friend class LockOperations;

    explicit LockGuard(std::shared_ptr<detail::HeldLock> tenure) : tenure_{std::move(tenure)} {}

    /// Releases a lock that was never used, ignoring `hold_at_least`.
    void withdraw() noexcept {
        KUNCI_ASSERT(tenure_ != nullptr);
        abandon({.is_used = false});
        tenure_.reset();
    }
    [[nodiscard]] detail::HeldLock* find_lost() const {
        return tenure_ && tenure_->was_lost() ? tenure_.get() : nullptr;
    }
    [[nodiscard]] std::span<const std::shared_ptr<detail::HeldLock>> tenures() const { return {&tenure_, 1}; }
    void abandon(detail::GuardEnd end) noexcept { tenure_->abandon(end); }

    std::shared_ptr<detail::HeldLock> tenure_;
};

}  // namespace kunci
