#pragma once

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/detail/printable.hpp>
#include <kunci/distributed_mutex.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/impl/mutex_options.hpp>
#include <kunci/impl/recursive_holds.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>

#include <chrono>
#include <memory>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

namespace kunci {

/// A reentrant distributed lock. It follows `std::recursive_timed_mutex`, and is *TimedLockable*.
///
///     kunci::RecursiveMutex account{locks, "account:" + id};
///     const std::lock_guard lock{account};  // the caller may have locked that account already
///
/// A thread that holds the lock may lock it again, through any `RecursiveMutex` with the same client and key. A nested
/// lock sends nothing to the server, and the outermost unlock releases the lock. Other kinds of lock and mutex take no
/// part in that: to them, this is another holder.
///
/// **The thread that locks must unlock.** Never hold the lock across a `co_await` or a switch of fibers: another task of
/// the thread would enter it. A thread that ends releases the locks that it has not unlocked.
///
/// The lock can be lost while it is locked: check `held()` or `stop_token()`. A nested lock then throws `LeaseLost`,
/// until the outermost unlock. In a forked child, the locks of the parent count as lost.
///
/// Thread-safe. The lock client must outlive the mutex. A forked child must create its own mutex.
class RecursiveMutex {
  public:
    /// Creates a mutex for the lock `key`. `options.wait_timeout` limits how long `lock()` waits. Here its default of 0
    /// means no limit, as with any mutex. The options of the outermost lock count for the whole tenure.
    ///
    /// Throws `std::invalid_argument` if the key or an option is invalid, and for `shared` or a `limit` above 1.
    RecursiveMutex(LockOperations& locks, std::string_view key, LockOptions options = LockOptions())
        : locks_{locks}, own_{std::make_shared<detail::RecursiveLock>(locks, key, std::move(options))} {
        if (!detail::is_exclusive(own_->options))
            throw std::invalid_argument(in_words("takes no shared or limit: it admits one thread at a time"));
    }

    RecursiveMutex(const RecursiveMutex&) = delete;
    RecursiveMutex& operator=(const RecursiveMutex&) = delete;
    /// Unlocks nothing, because the count of locks belongs to the thread.
    ~RecursiveMutex() = default;

    /// Blocks until this thread holds the lock. Throws the same exceptions as `LockOperations::lock()`.
    ///
    /// A nested lock throws `LeaseLost` after a loss. It throws `std::invalid_argument` if its options ask for a
    /// protection that the outermost lock lacks: `fencing`, or a longer `hold_at_least` or `lock_delay`. An outermost
    /// lock throws `std::logic_error` if the client was moved or replaced since the mutex was created.
    void lock() {
        static_cast<void>(lock_by([](DistributedMutex& mutex) {
            mutex.lock();
            return true;
        }));
    }

    /// Like `lock()`, but does not wait. Returns false if another thread or process holds the lock.
    [[nodiscard]] bool try_lock() {
        return lock_by([](DistributedMutex& mutex) { return mutex.try_lock(); });
    }

    /// Like `try_lock()`, but waits for up to `limit`. A limit of 0 or less does not wait.
    template <typename Rep, typename Period>
    [[nodiscard]] bool try_lock_for(const std::chrono::duration<Rep, Period>& limit) {
        return lock_by([&](DistributedMutex& mutex) { return mutex.try_lock_for(limit); });
    }

    /// Like `try_lock()`, but waits until `limit`. The clock of `limit` is read only once, at the start.
    template <typename ClockType, typename D>
    [[nodiscard]] bool try_lock_until(const std::chrono::time_point<ClockType, D>& limit) {
        return lock_by([&](DistributedMutex& mutex) { return mutex.try_lock_until(limit); });
    }

    /// Undoes one lock of this thread. The outermost unlock releases the lock as the destructor of a guard does. Never
    /// throws. It does nothing in a thread that has not locked.
    void unlock() noexcept {
        Holds::Hold* const hold = Holds::find(*own_);
        if (hold != nullptr && --hold->depth == 0) Holds::end(*hold);
    }

    /// Returns true if this thread has locked the key, and certainly still holds the lock. See `LockGuard::held()`.
    [[nodiscard]] bool held() const { return outermost().held(); }

    /// Returns a token that is stopped when this thread's lock is lost. If this thread has not locked the key, the token
    /// is never stopped.
    [[nodiscard]] std::stop_token stop_token() const { return outermost().stop_token(); }

    /// Returns the fencing token of this thread's tenure, which is the same at each depth. It is empty if this thread has
    /// not locked the key, or if the outermost lock has no `LockOptions::fencing`.
    [[nodiscard]] FencingToken fencing_token() const { return outermost().fencing_token(); }

  private:
    using Holds = detail::RecursiveHolds;

    /// `acquire` locks the `DistributedMutex` that it is given, or returns false.
    template <typename Acquire>
    [[nodiscard]] bool lock_by(const Acquire& acquire) {
        if (Holds::Hold* const hold = Holds::find(*own_)) {
            check_nesting_in(*hold->outermost);
            ++hold->depth;
            return true;
        }
        if (!detail::is_same_client(locks_.identity(), own_->client))
            throw std::logic_error(
                in_words("is of a client that was moved or replaced; create the mutex anew"));
        auto hold =
            std::make_unique<Holds::Hold>(Holds::Hold{own_});  // first, so that nothing fails after the grant
        if (!acquire(own_->mutex)) return false;
        Holds::add(std::move(hold));
        return true;
    }

    void check_nesting_in(const detail::RecursiveLock& outer) const {
        if (const char* const option = find_lacking_option(outer.options, own_->options))
            throw std::invalid_argument(
                in_words("asks for " + std::string{option} + ", which its outermost lock lacks"));
        if (!outer.mutex.held())
            throw LeaseLost{
                in_words("was lost; this thread cannot lock it again before its outermost unlock")};
    }

    /// Only these would fail in silence. With another `ttl` or `max_hold`, `held()` still tells the truth.
    [[nodiscard]] static const char* find_lacking_option(const LockOptions& outer,
                                                         const LockOptions& nested) {
        if (nested.fencing && !outer.fencing) return "fencing";
        if (nested.hold_at_least > outer.hold_at_least) return "a longer hold_at_least";
        if (nested.lock_delay > outer.lock_delay) return "a longer lock_delay";
        return nullptr;
    }

    /// Returns the mutex that holds this thread's lock, or else a mutex that this thread has not locked.
    [[nodiscard]] const DistributedMutex& outermost() const {
        const Holds::Hold* const hold = Holds::find(*own_);
        return hold != nullptr ? hold->outermost->mutex : own_->mutex;
    }

    [[nodiscard]] std::string in_words(const std::string& what) const {
        return "kunci: the RecursiveMutex " + detail::printable(own_->key) + ' ' + what;
    }

    const LockOperations& locks_;
    const std::shared_ptr<detail::RecursiveLock> own_;
};

}  // namespace kunci
#endif
