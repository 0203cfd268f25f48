#pragma once

#include <kunci/detail/held_locks.hpp>
#include <kunci/detail/several_keys.hpp>
#include <kunci/detail/stop_source.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/multi_lock_guard.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <utility>
#include <vector>

namespace kunci {

/// Acquires, refreshes and releases locks. This is the interface of `DistributedLock` and `Redlock`. Code
/// that only uses locks should take a `LockOperations&`.
///
/// | Function        | Returns                   | If the lock is still held after the wait |
/// |-----------------|---------------------------|------------------------------------------|
/// | `lock()`        | a `LockGuard`             | throws `LockAcquisitionFailed`           |
/// | `try_lock()`    | an optional `LockGuard`   | returns `std::nullopt`                   |
/// | `lock_all()`    | a `MultiLockGuard`        | throws `LockAcquisitionFailed`           |
/// | `acquire()`     | a `LockToken`             | throws `LockAcquisitionFailed`           |
/// | `try_acquire()` | an optional `LockToken`   | returns `std::nullopt`                   |
///
/// Any other failure throws an `Error`. The overloads with a `std::error_code&` set that code instead, and
/// clear it on success. All overloads throw `std::invalid_argument` for an invalid key or option, before
/// anything is sent. They also throw if the process runs out of memory or threads.
///
/// Prefer a guard, which refreshes and releases its lock automatically. A token can be stored or passed to
/// another process, but you must call `refresh()` and `release()` yourself.
///
/// Locks are not reentrant: a second acquire of a held key is refused, even in the same thread.
///
/// Thread-safe: one object serves all threads and all keys.
class LockOperations {
  public:
    LockOperations(const LockOperations&) = delete;
    LockOperations& operator=(const LockOperations&) = delete;
    /// Waits for the callbacks that are running on the client's background threads. It does not wait if it is
    /// called from one of them.
    virtual ~LockOperations() {
        if (engine_) engine_->await_callbacks();
    }

    // ---- with a guard: the usual way ------------------------------------------------------------------

    /// Acquires the lock `key`, and returns a guard for it. Waits for up to `LockOptions::wait_timeout`,
    /// which is 0 by default.
    ///
    /// Throws `LockAcquisitionFailed` if the lock is still held after the wait, and `WaitCancelled` if the
    /// wait was cancelled. Throws another `Error` if the server or the network failed.
    [[nodiscard]] LockGuard lock(std::string_view key, const LockOptions& options = {}) {
        return LockGuard{engine_->lock(key, options, IfHeld::fail, nullptr)};
    }

    /// Like `lock()`, but returns `std::nullopt` if the lock is still held after the wait.
    [[nodiscard]] std::optional<LockGuard> try_lock(std::string_view key, const LockOptions& options = {}) {
        return guard_of(engine_->lock(key, options, IfHeld::return_empty, nullptr));
    }

    /// Like `lock()`, but on failure sets `error` and returns `std::nullopt`. The error is `Errc::lock_held`
    /// if the lock is still held after the wait.
    [[nodiscard]] std::optional<LockGuard> lock(std::string_view key, const LockOptions& options,
                                                std::error_code& error) {
        return guard_of(engine_->lock(key, options, IfHeld::fail, &error));
    }

    /// Like `try_lock()`, but on failure sets `error` and returns `std::nullopt`. A lock that is still held
    /// after the wait is not a failure: the result is `std::nullopt`, and `error` is cleared.
    [[nodiscard]] std::optional<LockGuard> try_lock(std::string_view key, const LockOptions& options,
                                                    std::error_code& error) {
        return guard_of(engine_->lock(key, options, IfHeld::return_empty, &error));
    }

    // ---- several keys under one guard -----------------------------------------------------------------

    /// Acquires all of `keys` or none, and returns one guard for them. Throws like `lock()`.
    ///
    ///     auto both = locks.lock_all({from, to}, {.ttl = 5s, .wait_timeout = 2s});
    ///
    /// It takes the keys in the order of their bytes, and keeps only earlier keys while it waits for one. So two calls
    /// cannot deadlock, in whatever order they name the keys. More than 8 keys are sent in batches while they are free.
    /// A key that is named twice counts once. There may be from 1 to 10 000 keys, in any slots of a cluster.
    ///
    /// All options apply to each key, but `LockOptions::wait_timeout` is for the whole call. When it is over, each
    /// remaining key still gets one attempt. A failure releases what was taken, and ignores `hold_at_least`. The times
    /// of a key count from its own grant, so `max_hold`, or a `ttl` without refresh, must cover the wait.
    ///
    /// If a key is lost before the last one is acquired, the call releases all and begins again. If the wait is over
    /// by then, it throws `LeaseLost`.
    [[nodiscard]] MultiLockGuard lock_all(const std::vector<std::string>& keys,
                                          const LockOptions& options = {}) {
        return *guard_all(keys, options, IfHeld::fail, nullptr);
    }

    /// Like `lock_all()`, but returns `std::nullopt` if one of the locks is still held after the wait.
    [[nodiscard]] std::optional<MultiLockGuard> try_lock_all(const std::vector<std::string>& keys,
                                                             const LockOptions& options = {}) {
        return guard_all(keys, options, IfHeld::return_empty, nullptr);
    }

    /// Like `lock_all()`, but on failure sets `error` and returns `std::nullopt`. The error is `Errc::lock_held` if
    /// one of the locks is still held after the wait.
    [[nodiscard]] std::optional<MultiLockGuard> lock_all(const std::vector<std::string>& keys,
                                                         const LockOptions& options, std::error_code& error) {
        return guard_all(keys, options, IfHeld::fail, &error);
    }

    /// Like `try_lock_all()`, but on failure sets `error` and returns `std::nullopt`. A lock that is still held after
    /// the wait is not a failure: the result is `std::nullopt`, and `error` is cleared.
    [[nodiscard]] std::optional<MultiLockGuard> try_lock_all(const std::vector<std::string>& keys,
                                                             const LockOptions& options,
                                                             std::error_code& error) {
        return guard_all(keys, options, IfHeld::return_empty, &error);
    }

    // ---- leader election ------------------------------------------------------------------------------

    /// Calls `work` each time this process becomes the holder of the lock `key`, until `LockOptions::cancel` is stopped.
    ///
    ///     locks.run_as_leader("scheduler", {.ttl = 10s, .cancel = shutdown}, [](std::stop_token step_down) {
    ///         while (!step_down.stop_requested()) schedule_jobs();
    ///     });
    ///
    /// `work` runs on this thread. It takes a `std::stop_token`, and may take a `const LockGuard&` after it. It must
    /// return when the token stops, which is at a loss or at the cancellation. After a loss, the call waits for the lock
    /// again. It waits without a limit, whatever `LockOptions::wait_timeout` says, and so outlasts an outage.
    ///
    /// It returns after the cancellation, or if `work` returns with the lock still held. It throws what `work` throws,
    /// and an `Error` that waiting cannot cure, such as a wrong password. It has released the lock by then. A
    /// `WaitCancelled` from `work` counts as a return once the token has stopped.
    template <typename Work>
    void run_as_leader(std::string_view key, LockOptions options, Work&& work) {
        options.wait_timeout = (TimeSpan::max)();
        while (std::optional<LockGuard> guard = lock_unless_cancelled(key, options)) {
            serve_term(*guard, options.cancel, work);
            if (options.cancel.stop_requested() || resign(*guard)) return;
        }
    }

    // ---- manually: with a token that may be stored and passed on --------------------------------------

    /// Acquires the lock `key`, and returns a token for it. Waits and throws like `lock()`. Nothing refreshes
    /// or releases the lock automatically: it lasts until `release()`, or until its TTL expires.
    [[nodiscard]] LockToken acquire(std::string_view key, const LockOptions& options = {}) {
        return *engine_->acquire(key, options, IfHeld::fail, nullptr);
    }

    /// Like `acquire()`, but returns `std::nullopt` if the lock is still held after the wait.
    [[nodiscard]] std::optional<LockToken> try_acquire(std::string_view key,
                                                       const LockOptions& options = {}) {
        return engine_->acquire(key, options, IfHeld::return_empty, nullptr);
    }

    /// Like `acquire()`, but on failure sets `error` and returns `std::nullopt`. The error is
    /// `Errc::lock_held` if the lock is still held after the wait.
    [[nodiscard]] std::optional<LockToken> acquire(std::string_view key, const LockOptions& options,
                                                   std::error_code& error) {
        return engine_->acquire(key, options, IfHeld::fail, &error);
    }

    /// Like `try_acquire()`, but on failure sets `error` and returns `std::nullopt`. A lock that is still
    /// held after the wait is not a failure: the result is `std::nullopt`, and `error` is cleared.
    [[nodiscard]] std::optional<LockToken> try_acquire(std::string_view key, const LockOptions& options,
                                                       std::error_code& error) {
        return engine_->acquire(key, options, IfHeld::return_empty, &error);
    }

    /// Releases the lock of `token`. Returns true if the token held the lock until now. Returns false, and
    /// changes nothing, if the lock had expired, had been taken over, or was already released. The lock
    /// becomes free at once, unless `LockOptions::hold_at_least` keeps it taken.
    ///
    /// If the call throws, it may be repeated. The token can no longer be refreshed, because the failed
    /// release may still take effect.
    ///
    /// An unanswered attempt to acquire this lock may still reach the server and recreate the key. In that
    /// case a background thread repeats the release for up to one TTL. A token rebuilt from its strings knows
    /// nothing of such attempts, nor of `LockOptions::hold_at_least`.
    [[nodiscard]] bool release(LockToken& token) { return engine_->release(token, nullptr); }

    /// Like `release()`, but on failure sets `error` and returns false.
    [[nodiscard]] bool release(LockToken& token, std::error_code& error) {
        return engine_->release(token, &error);
    }

    /// Releases the lock of a const token. The token cannot record the release, so you must make sure that it
    /// is not refreshed afterwards.
    [[nodiscard]] bool release(const LockToken& token) { return engine_->release(token, nullptr); }
    /// Like `release()` for a const token, but on failure sets `error` and returns false.
    [[nodiscard]] bool release(const LockToken& token, std::error_code& error) {
        return engine_->release(token, &error);
    }

    /// Extends the lock's remaining TTL to `ttl`. It never shortens the TTL. Returns true if the token still
    /// holds the lock, and updates `LockToken::valid_until()`. Returns false if the tenure is over: a refresh
    /// never revives it.
    ///
    /// If the call throws, `LockToken::valid_until()` is still reliable, and normally no earlier than before.
    /// The exception is a `Redlock` where one server has refused the token and the others are too few for a
    /// quorum. The lease then counts as expired.
    ///
    /// On a `Redlock`, it does not give the key back to a server that has lost it; only a guard's own refresh
    /// does. So the lock ends once a quorum is gone, even if the servers have restarted one at a time.
    ///
    /// Any process may refresh a guard's token to more than the guard's TTL. The longer TTL applies until the
    /// lock is released, which the guard's destructor does.
    [[nodiscard]] bool refresh(LockToken& token, TimeSpan ttl) {
        return engine_->refresh(token, ttl, nullptr);
    }

    /// Like `refresh()`, but on failure sets `error` and returns false.
    [[nodiscard]] bool refresh(LockToken& token, TimeSpan ttl, std::error_code& error) {
        return engine_->refresh(token, ttl, &error);
    }

    /// Refreshes the lock of a const token. It neither checks nor updates `LockToken::valid_until()`, so only
    /// the server decides. Use it for a copy of a token, which does not know about refreshes through other
    /// copies.
    [[nodiscard]] bool refresh(const LockToken& token, TimeSpan ttl) {
        return engine_->refresh(token, ttl, nullptr);
    }
    /// Like `refresh()` for a const token, but on failure sets `error` and returns false.
    [[nodiscard]] bool refresh(const LockToken& token, TimeSpan ttl, std::error_code& error) {
        return engine_->refresh(token, ttl, &error);
    }

    // ---- without taking a lock ------------------------------------------------------------------------

    /// Returns who holds the lock `key`, and how many wait for it. It changes nothing, and tells no token. On a
    /// `Redlock`, a holder counts if a quorum has it.
    ///
    /// Throws an `Error` if the server, or a quorum, does not answer within `ClientOptions::operation_timeout`. It
    /// needs scripts. For an ordinary lock, the rights of such a lock are enough.
    [[nodiscard]] LockHolders holders(std::string_view key) { return *engine_->holders(key, nullptr); }

    /// Like `holders()`, but on failure sets `error` and returns `std::nullopt`.
    [[nodiscard]] std::optional<LockHolders> holders(std::string_view key, std::error_code& error) {
        return engine_->holders(key, &error);
    }

    /// Throws `std::invalid_argument` if `key` or an option is invalid. Sends nothing to the server.
    void validate(std::string_view key, const LockOptions& options) const { engine_->validate(key, options); }

    /// Returns the current time on the client's clock, for comparison with `valid_until()`.
    [[nodiscard]] TimePoint now() const { return engine_->clock().now(); }

  protected:
    /// \private
    explicit LockOperations(std::shared_ptr<detail::Engine> engine) : engine_{std::move(engine)} {}
    /// Takes over another client.
    LockOperations(LockOperations&&) noexcept = default;
    /// Waits for running callbacks as the destructor does, and takes over `other`.
    LockOperations& operator=(LockOperations&& other) noexcept {
        if (engine_ && engine_ != other.engine_) engine_->await_callbacks();
        engine_ = std::move(other.engine_);
        return *this;
    }

  private:
    friend class DistributedMutex;

    using IfHeld = detail::IfHeld;

    [[nodiscard]] static std::optional<LockGuard> guard_of(std::shared_ptr<detail::HeldLock>&& held) {
        if (!held) return std::nullopt;
        return LockGuard{std::move(held)};
    }

    [[nodiscard]] std::optional<MultiLockGuard> guard_all(const std::vector<std::string>& keys,
                                                          const LockOptions& options, IfHeld if_held,
                                                          std::error_code* error) {
        auto locks = std::make_unique<detail::HeldLocks>(detail::SortedKeys{keys, options, *engine_},
                                                         engine_->clock());
        if (!locks->acquire(*engine_, options, if_held, error)) return std::nullopt;
        return MultiLockGuard{std::move(locks)};
    }

    [[nodiscard]] std::optional<LockGuard> lock_unless_cancelled(std::string_view key,
                                                                 const LockOptions& options) try {
        return lock(key, options);
    } catch (const WaitCancelled&) {
        return std::nullopt;
    }

    template <typename Work>
    static void serve_term(const LockGuard& guard, const std::stop_token& cancel, Work& work) {
        std::stop_source step_down = detail::make_stop_source();
        const auto stop = [&step_down] { step_down.request_stop(); };
        const std::stop_callback on_loss{guard.stop_token(), stop};
        const std::stop_callback on_cancel{cancel, stop};
        if (step_down.stop_requested()) return;
        try {
            if constexpr (std::is_invocable_v<Work&, std::stop_token, const LockGuard&>) {
                work(step_down.get_token(), guard);
            } else {
                work(step_down.get_token());
            }
        } catch (const WaitCancelled&) {
            if (!step_down.stop_requested()) throw;
        }
    }

    /// Releases a lock that is held. Returns false if it was lost. The guard repeats a release that fails.
    [[nodiscard]] static bool resign(LockGuard& guard) {
        std::error_code error;
        return guard.held() && (guard.release(error) || error);
    }

    std::shared_ptr<detail::Engine> engine_;
};

}  // namespace kunci
