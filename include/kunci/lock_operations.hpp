#pragma once

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/clock.hpp>
#include <kunci/detail/loss_line.hpp>
#include <kunci/detail/nested.hpp>
#include <kunci/detail/refused.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/engine/interface/several_keys.hpp>
#include <kunci/error.hpp>
#include <kunci/impl/held_locks.hpp>
#include <kunci/impl/locked_work.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/maybe_guard.hpp>
#include <kunci/maybe_result.hpp>
#include <kunci/multi_lock_guard.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <exception>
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

namespace detail {
class PeriodicJob;
}  // namespace detail

/// Acquires, refreshes and releases locks. This is the interface of `DistributedLock` and `Redlock`. Code
/// that only uses locks should take a `LockOperations&`.
///
/// | Function        | Returns                   | If the lock is still held after the wait |
/// |-----------------|---------------------------|------------------------------------------|
/// | `lock()`        | a `LockGuard`             | throws `LockAcquisitionFailed`           |
/// | `try_lock()`    | an optional `LockGuard`   | returns `std::nullopt`                   |
/// | `with_lock()`   | the result of the work    | throws `LockAcquisitionFailed`           |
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
/// Locks are not reentrant: a second acquire of a held key is refused, even in the same thread. Inside
/// `with_lock()` or `run_as_leader()`, a wait for that lock without a limit fails at once with `Errc::would_deadlock`.
/// That does not hold for work that takes the guard, since another thread could then release it, nor for a shared lock
/// inside another. For a lock that a thread may take again, see `RecursiveMutex` in recursive_mutex.hpp.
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
    [[nodiscard]] LockGuard lock(std::string_view key, const LockOptions& options = LockOptions()) {
        return LockGuard{engine_->lock(key, options, IfHeld::fail, nullptr)};
    }

    /// Like `lock()`, but returns `std::nullopt` if the lock is still held after the wait.
    [[nodiscard]] MaybeGuard<LockGuard> try_lock(std::string_view key,
                                                 const LockOptions& options = LockOptions()) {
        return guard_of(engine_->lock(key, options, IfHeld::return_empty, nullptr));
    }

    /// Like `lock()`, but on failure sets `error` and returns `std::nullopt`. The error is `Errc::lock_held`
    /// if the lock is still held after the wait.
    [[nodiscard]] MaybeGuard<LockGuard> lock(std::string_view key, const LockOptions& options,
                                             std::error_code& error) {
        return guard_of(engine_->lock(key, options, IfHeld::fail, &error));
    }

    /// Like `try_lock()`, but on failure sets `error` and returns `std::nullopt`. A lock that is still held
    /// after the wait is not a failure: the result is `std::nullopt`, and `error` is cleared.
    [[nodiscard]] MaybeGuard<LockGuard> try_lock(std::string_view key, const LockOptions& options,
                                                 std::error_code& error) {
        return guard_of(engine_->lock(key, options, IfHeld::return_empty, &error));
    }

    // ---- around a piece of work -----------------------------------------------------------------------

    /// Acquires the lock `key` as `lock()` does, calls `work` on this thread, and releases the lock. Returns what `work`
    /// returns, by value, and throws what it throws.
    ///
    ///     locks.with_lock("report", {.ttl = 10s}, [&](std::stop_token stop) { write_report(db, stop); });
    ///
    /// `work` may take a `std::stop_token`, a `LockGuard&`, or both in this order. The token stops at a loss, when
    /// `LockOptions::cancel` stops, and when `work` has ended.
    ///
    /// If the lock is lost, `LeaseLost` is thrown however the work has ended, because a part of it may have run beside
    /// another holder. `std::rethrow_if_nested` then gives the work's exception. A failed release is only logged or
    /// reported to the observer, and is repeated in the background.
    template <typename Work>
    auto with_lock(std::string_view key, const LockOptions& options, Work&& work) {
        return value_of<Work, LockGuard>(run_locked<LockGuard>(lock(key, options), options, work, nullptr));
    }

    /// Like `with_lock()`, but a lock that is still held after the wait is no failure. The result says whether the
    /// work has run: it is a `bool`, or an optional of what the work returns. That is a `MaybeResult` if it could be
    /// mistaken for the work's own verdict.
    template <typename Work>
    auto try_with_lock(std::string_view key, const LockOptions& options, Work&& work) {
        return run_locked(try_lock(key, options), options, work, nullptr);
    }

    /// Like `with_lock()`, but a failure or a loss sets `error`, and the result is that of `try_with_lock()`. Unless
    /// the lock was lost, an exception of the work is still thrown.
    template <typename Work>
    auto with_lock(std::string_view key, const LockOptions& options, Work&& work, std::error_code& error) {
        return run_locked(lock(key, options, error), options, work, &error);
    }

    /// Like `try_with_lock()`, but a failure or a loss sets `error`.
    template <typename Work>
    auto try_with_lock(std::string_view key, const LockOptions& options, Work&& work,
                       std::error_code& error) {
        return run_locked(try_lock(key, options, error), options, work, &error);
    }

    // ---- several keys under one guard -----------------------------------------------------------------

    /// Acquires all of `keys` or none, and returns one guard for them. Throws like `lock()`.
    ///
    ///     auto both = locks.lock_all({from, to}, {.ttl = 5s, .wait_timeout = 2s});
    ///
    /// It takes the keys in the order of their bytes, and keeps only earlier keys while it waits for one. So two calls
    /// cannot deadlock, in whatever order they name the keys. A key that is named twice counts once. There may be from
    /// 1 to 10 000 keys, in any slots of a cluster.
    ///
    /// The first key goes alone, and the others in batches while they are free. Without a `wait_timeout`, up to 8 keys
    /// go one by one, so that two such calls with keys in common do not both fail.
    ///
    /// All options apply to each key, but `LockOptions::wait_timeout` is for the whole call. When it is over, each
    /// remaining key still gets one attempt. A failure releases what was taken, and ignores `hold_at_least`. The times
    /// of a key count from its own grant, so `max_hold`, or a `ttl` without refresh, must cover the wait.
    ///
    /// If a key is lost before the last one is acquired, the call releases all and begins again. If the wait is over
    /// by then, it throws `LeaseLost`.
    [[nodiscard]] MultiLockGuard lock_all(const std::vector<std::string>& keys,
                                          const LockOptions& options = LockOptions()) {
        return *guard_all(keys, options, IfHeld::fail, nullptr);
    }

    /// Like `lock_all()`, but returns `std::nullopt` if one of the locks is still held after the wait.
    [[nodiscard]] MaybeGuard<MultiLockGuard> try_lock_all(const std::vector<std::string>& keys,
                                                          const LockOptions& options = LockOptions()) {
        return guard_all(keys, options, IfHeld::return_empty, nullptr);
    }

    /// Like `lock_all()`, but on failure sets `error` and returns `std::nullopt`. The error is `Errc::lock_held` if
    /// one of the locks is still held after the wait.
    [[nodiscard]] MaybeGuard<MultiLockGuard> lock_all(const std::vector<std::string>& keys,
                                                      const LockOptions& options, std::error_code& error) {
        return guard_all(keys, options, IfHeld::fail, &error);
    }

    /// Like `try_lock_all()`, but on failure sets `error` and returns `std::nullopt`. A lock that is still held after
    /// the wait is not a failure: the result is `std::nullopt`, and `error` is cleared.
    [[nodiscard]] MaybeGuard<MultiLockGuard> try_lock_all(const std::vector<std::string>& keys,
                                                          const LockOptions& options,
                                                          std::error_code& error) {
        return guard_all(keys, options, IfHeld::return_empty, &error);
    }

    /// Like `with_lock()`, for all of `keys`. They are acquired as by `lock_all()`. The work may take a
    /// `MultiLockGuard&`. The loss of any key counts.
    template <typename Work>
    auto with_lock_all(const std::vector<std::string>& keys, const LockOptions& options, Work&& work) {
        return value_of<Work, MultiLockGuard>(
            run_locked<MultiLockGuard>(lock_all(keys, options), options, work, nullptr));
    }

    /// Like `try_with_lock()`, for all of `keys`.
    template <typename Work>
    auto try_with_lock_all(const std::vector<std::string>& keys, const LockOptions& options, Work&& work) {
        return run_locked(try_lock_all(keys, options), options, work, nullptr);
    }

    /// Like `with_lock()` with an error code, for all of `keys`.
    template <typename Work>
    auto with_lock_all(const std::vector<std::string>& keys, const LockOptions& options, Work&& work,
                       std::error_code& error) {
        return run_locked(lock_all(keys, options, error), options, work, &error);
    }

    /// Like `try_with_lock()` with an error code, for all of `keys`.
    template <typename Work>
    auto try_with_lock_all(const std::vector<std::string>& keys, const LockOptions& options, Work&& work,
                           std::error_code& error) {
        return run_locked(try_lock_all(keys, options, error), options, work, &error);
    }

    // ---- leader election ------------------------------------------------------------------------------

    /// Calls `work` each time this process becomes the holder of the lock `key`, until `LockOptions::cancel` is stopped.
    ///
    ///     locks.run_as_leader("scheduler", {.ttl = 10s, .cancel = shutdown}, [](std::stop_token step_down) {
    ///         while (!step_down.stop_requested()) schedule_jobs();
    ///     });
    ///
    /// `work` runs on this thread. It takes a `std::stop_token`, and may take a `const LockGuard&` after it. It must
    /// return when the token stops, which is at a loss, at the cancellation, and in a forked child. The token also stops
    /// when `work` has ended. After a loss, the call waits for the lock again. It waits without a limit, whatever
    /// `LockOptions::wait_timeout` says. So it outlasts an outage, and an unknown error of a server that has worked.
    ///
    /// It returns after the cancellation, or if `work` returns with the lock still held. It throws what `work` throws,
    /// and an `Error` that waiting cannot cure, such as a wrong password. It has released the lock by then. But an
    /// `Error` from `work`, as of another lock in the same outage, counts as a return if the leader's lock was lost. So
    /// does a `WaitCancelled` after the cancellation. A forked child that returns from `work` stands for leader itself.
    template <typename Work>
    void run_as_leader(std::string_view key, LockOptions options, Work&& work) {
        static_assert(
            std::disjunction_v<std::is_invocable<Work&, std::stop_token, const LockGuard&>,
                               std::is_invocable<Work&, std::stop_token>>,
            "kunci: a leader's work must take a std::stop_token, and may take a const LockGuard& after it");
        options.wait_timeout = TimeSpan::max();
        while (std::optional<LockGuard> guard = lock_unless_cancelled(key, options)) {
            serve_term(*guard, options.cancel, work);
            if (options.cancel.stop_requested() || !end_term(*guard)) return;
        }
    }

    // ---- manually: with a token that may be stored and passed on --------------------------------------

    /// Acquires the lock `key`, and returns a token for it. Waits and throws like `lock()`. Nothing refreshes
    /// or releases the lock automatically: it lasts until `release()`, or until its TTL expires.
    [[nodiscard]] LockToken acquire(std::string_view key, const LockOptions& options = LockOptions()) {
        return *engine_->acquire(key, options, IfHeld::fail, nullptr);
    }

    /// Like `acquire()`, but returns `std::nullopt` if the lock is still held after the wait.
    [[nodiscard]] std::optional<LockToken> try_acquire(std::string_view key,
                                                       const LockOptions& options = LockOptions()) {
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
    [[nodiscard]] LockHolders holders(std::string_view key) { return *engine_->holders(key, {}, nullptr); }

    /// Like `holders()`, but on failure sets `error` and returns `std::nullopt`.
    [[nodiscard]] std::optional<LockHolders> holders(std::string_view key, std::error_code& error) {
        return engine_->holders(key, {}, &error);
    }

    /// Throws `std::invalid_argument` if `key` or an option is invalid for this client, as a `limit` is for a `Redlock`.
    /// Sends nothing to the server, so a service can call it at its start.
    void validate(std::string_view key, const LockOptions& options) const { engine_->validate(key, options); }

    /// Returns the current time on the client's clock, for comparison with `valid_until()`.
    [[nodiscard]] TimePoint now() const { return clock().now(); }

    /// Returns the client's clock. Code that sleeps on it follows a `testing::ManualClock` in tests.
    [[nodiscard]] Clock& clock() const { return engine_->clock(); }

    /// Returns a value that stands for this client, and follows it through moves. Compare two with `owner_before()`. No
    /// later client gets an equal value, as it might get an equal address. The value of a moved-from client is empty.
    [[nodiscard]] std::weak_ptr<const void> identity() const noexcept { return engine_; }

    /// \private
    template <typename Rep, typename Period>
    KUNCI_REFUSED_TIME LockGuard lock(std::string_view, std::chrono::duration<Rep, Period>);
    /// \private
    template <typename Rep, typename Period>
    KUNCI_REFUSED_TIME MaybeGuard<LockGuard> try_lock(std::string_view, std::chrono::duration<Rep, Period>);
    /// \private
    KUNCI_REFUSED_WORK bool with_lock(std::string_view /*key*/, auto&& /*work*/) { return false; }
    /// \private
    KUNCI_REFUSED_WORK bool try_with_lock(std::string_view /*key*/, auto&& /*work*/) { return false; }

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
    friend class BatchMutex;
    friend class DistributedMutex;
    friend class detail::PeriodicJob;

    using IfHeld = detail::IfHeld;

    [[nodiscard]] static MaybeGuard<LockGuard> guard_of(std::shared_ptr<detail::HeldLock>&& held) {
        if (!held) return std::nullopt;
        return LockGuard{std::move(held)};
    }

    [[nodiscard]] MaybeGuard<LockGuard> lock_if_free(std::string_view key, const LockOptions& options,
                                                     IfHeld if_held) {
        return guard_of(engine_->lock_if_free(key, options, if_held));
    }

    [[nodiscard]] TimePoint put_off_until() const { return engine_->put_off_until(); }

    [[nodiscard]] MaybeGuard<MultiLockGuard> guard_all(const std::vector<std::string>& keys,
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
    static void serve_term(LockGuard& guard, const std::stop_token& cancel, Work& work) try {
        const detail::WorkStop step_down{guard.stop_token(), cancel};
        if (step_down.token().stop_requested()) return;
        if constexpr (std::is_invocable_v<Work&, std::stop_token, const LockGuard&>) {
            work(step_down.token(), std::as_const(guard));
        } else if constexpr (std::is_invocable_v<Work&, std::stop_token>) {
            const detail::Pin pin{guard.tenures()};
            work(step_down.token());
        }
    } catch (const Error& error) {
        if (error.code() == Errc::cancelled && cancel.stop_requested()) return;
        if (!end_term(guard)) throw;
    }

    /// Releases a leader's lock, and returns whether it was lost. No caller hears of that, so the loss keeps its line.
    [[nodiscard]] static bool end_term(LockGuard& guard) {
        if (release_and_find_lost(guard) == nullptr) return false;
        detail::set_loss_lines(guard.tenures(), detail::LossLine::at_once);
        return true;
    }

    /// Returns a `detail::WorkOutcome`. A loss is thrown if `error` is null.
    template <typename Guard, typename Work>
    static auto run_locked(MaybeGuard<Guard> guard, const LockOptions& options, Work& work,
                           std::error_code* error) {
        using Value = detail::WorkValue<Work, Guard>;
        static_assert(!detail::Awaitable<Value>,
                      "kunci: this coroutine would run after the release; use an AsyncDistributedLock");
        detail::WorkOutcome<Value> outcome{};
        if (!guard) return outcome;
        detail::set_loss_lines(guard->tenures(), detail::LossLine::deferred);
        std::exception_ptr thrown;
        try {
            const detail::WorkStop stop{guard->stop_token(), options.cancel};
            std::optional<detail::Pin> pin;  // work that gets the guard could hand it to another thread
            if constexpr (!detail::takes_guard<Work, Guard>) pin.emplace(guard->tenures());
            if (guard->held()) {  // a slow observer may have used up the lease
                if constexpr (std::is_void_v<Value>) {
                    detail::call_work(work, stop.token(), *guard);
                    outcome = true;
                } else {
                    outcome.emplace(detail::call_work(work, stop.token(), *guard));
                }
            }
        } catch (...) {
            thrown = std::current_exception();  // null while the thread is being cancelled
            if (!thrown || release_and_find_lost(*guard) == nullptr) throw;
        }
        if (detail::HeldLock* lost = release_and_find_lost(*guard)) {
            detail::set_loss_lines(guard->tenures(), detail::LossLine::never);
            if (error == nullptr) std::rethrow_exception(detail::nest(lost->explain_loss(), thrown));
            *error = make_error_code(Errc::lease_lost);
            return detail::WorkOutcome<Value>{};
        }
        return outcome;
    }

    template <typename Work, typename Guard>
    static auto value_of([[maybe_unused]] auto&& outcome) {
        using Value = detail::WorkValue<Work, Guard>;
        if constexpr (!std::is_void_v<Value>) return static_cast<Value&&>(*outcome);
    }

    /// Returns null if nothing was lost. A release that fails is left to the background.
    [[nodiscard]] static detail::HeldLock* release_and_find_lost(auto& guard) {
        std::error_code error;
        if (guard.held() && !guard.release(error) && error) {
            guard.abandon({.has_failed = true});
            if (guard.find_lost() == nullptr)
                detail::set_loss_lines(guard.tenures(), detail::LossLine::at_once);
        }
        return guard.find_lost();
    }

    std::shared_ptr<detail::Engine> engine_;
};

}  // namespace kunci
#endif
