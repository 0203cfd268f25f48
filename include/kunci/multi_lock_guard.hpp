#pragma once

#include <kunci/fencing_token.hpp>
#include <kunci/impl/held_locks.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <span>
#include <stop_token>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci {

class LockOperations;

/// Holds several locks for a scope. They count as lost as soon as one of them is. `LockOperations::lock_all()` and
/// `LockOperations::try_lock_all()` create such guards.
///
///     auto both = locks.lock_all({from, to}, {.ttl = 5s, .wait_timeout = 2s});
///     if (both.held()) transfer(from, to);
///
/// What `LockGuard` says of moving, threads, callbacks and forks holds for this class, too. After a loss, the other
/// locks stay taken until the guard is released or destroyed.
class MultiLockGuard {
  public:
    /// Takes over the locks of another guard, which then holds nothing.
    MultiLockGuard(MultiLockGuard&&) noexcept = default;
    /// Releases this guard's locks as the destructor would, and takes over those of `other`.
    MultiLockGuard& operator=(MultiLockGuard&& other) noexcept {
        MultiLockGuard taken{std::move(other)};
        std::swap(locks_, taken.locks_);
        return *this;
    }

    MultiLockGuard(const MultiLockGuard&) = delete;
    MultiLockGuard& operator=(const MultiLockGuard&) = delete;

    /// Releases the locks in batches, each as the destructor of `LockGuard` does. Once a release has failed, it leaves
    /// the later batches to a background thread. So a server that hangs does not delay it once for each key.
    ~MultiLockGuard() {
        if (locks_) locks_->abandon();
    }

    /// Returns true if all locks are certainly held at this instant. See `LockGuard::held()`.
    [[nodiscard]] bool held() const { return remaining() > Duration::zero(); }

    /// Returns the time left of the shortest lease, or 0 if a lock is not held.
    [[nodiscard]] Duration remaining() const { return locks_ ? locks_->remaining() : Duration::zero(); }

    /// Returns the time until which all locks are certainly held, on the client's clock.
    [[nodiscard]] TimePoint valid_until() const { return locks_ ? locks_->valid_until() : TimePoint::min(); }

    /// Returns a token that is stopped when any of the locks is lost. See `LockGuard::stop_token()`.
    [[nodiscard]] std::stop_token stop_token() const {
        return locks_ ? locks_->stop_token() : std::stop_token{};
    }

    /// Returns the fencing token of the lock `key`. See `LockGuard::fencing_token()`. Throws `std::invalid_argument` if
    /// the guard was not made for `key`. A moved-from guard returns an empty token.
    [[nodiscard]] FencingToken fencing_token(std::string_view key) const {
        return locks_ ? locks_->fencing_token(key) : FencingToken{};
    }

    /// Releases the locks now, in reverse order and in batches. Returns true if all were held until now.
    ///
    /// It tries every lock even if a release fails, and each batch may take `ClientOptions::operation_timeout`. It then
    /// throws the first `Error`, and may be repeated. In every case `held()` is false afterwards.
    [[nodiscard]] bool release() { return locks_ && locks_->release(nullptr); }

    /// Like `release()`, but on failure sets `error` and returns false. Throws only `std::bad_alloc`.
    [[nodiscard]] bool release(std::error_code& error) {
        error.clear();
        return locks_ && locks_->release(&error);
    }

  private:
    friend class LockOperations;

    explicit MultiLockGuard(std::unique_ptr<detail::HeldLocks> locks) : locks_{std::move(locks)} {}

    [[nodiscard]] detail::HeldLock* find_lost() const { return locks_ ? locks_->find_lost() : nullptr; }
    [[nodiscard]] std::span<const std::shared_ptr<detail::HeldLock>> tenures() const {
        return locks_->tenures();
    }
    void abandon(detail::GuardEnd end) noexcept { locks_->abandon_each(end, 0); }

    std::unique_ptr<detail::HeldLocks> locks_;
};

}  // namespace kunci
