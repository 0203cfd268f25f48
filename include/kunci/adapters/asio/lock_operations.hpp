#pragma once

#include <kunci/adapters/asio/guard.hpp>
#include <kunci/adapters/asio/leader.hpp>
#include <kunci/adapters/asio/multi_guard.hpp>
#include <kunci/adapters/asio/with_lock.hpp>
#include <kunci/async_lock_options.hpp>
#include <kunci/detail/refused.hpp>
#include <kunci/engine/asio/call.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/maybe_guard.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace kunci {

/// Acquires, refreshes and releases locks without blocking. Its name in a program is `AsyncLockOperations`. This
/// is the interface of `AsyncDistributedLock` and `AsyncRedlock`. The functions behave like those of
/// `LockOperations`. Their last argument chooses one of three forms:
///
/// | Last argument      | The call                      | A failure                                   |
/// |--------------------|-------------------------------|---------------------------------------------|
/// | none               | is for `co_await`             | throws an `Error`                           |
/// | `std::error_code&` | is for `co_await`             | sets the code, and gives an empty result    |
/// | a completion token | does what the token says      | is the first argument of the handler        |
///
/// A handler gets an error code and the result. The code compares with `Errc`. An invalid key or option throws
/// `std::invalid_argument` from the call itself, in every form. The key is copied.
///
/// A cancelled `co_await` throws Asio's `operation_aborted`. That code equals `Errc::cancelled`, and so does the
/// code of a cancelled operation in the other forms. A cancelled acquire ends at once, and leaves no lock
/// behind. That holds until its handler runs. A cancelled release ends at once, and the lock is still released.
///
/// Once the event loop is being destroyed, only a release still has an effect. A handler that is passed then gets
/// `Errc::cancelled` if it has an executor of its own. Any other is destroyed.
///
/// Thread-safe: one object serves all threads and all keys. In a child that is forked after its first
/// operation, operations fail with `Errc::misconfigured`.
template <typename Net>
class BasicAsyncLockOperations {
    using Throwing = detail::asio::Throwing;

  public:
    /// The type of the executor, Asio's `any_io_executor`.
    using executor_type = Net::Executor;  // NOLINT(readability-identifier-naming): as Asio wants it
    /// The type of the guards.
    using Guard = BasicAsyncLockGuard<Net>;
    /// The type of the guards of several keys.
    using MultiGuard = BasicAsyncMultiLockGuard<Net>;

    BasicAsyncLockOperations(const BasicAsyncLockOperations&) = delete;
    BasicAsyncLockOperations& operator=(const BasicAsyncLockOperations&) = delete;
    /// Operations and guards go on. If there are none, it waits for an observer that another thread is calling. If
    /// the event loop is gone, or is a stopped `io_context`, it also waits for the releases, for a bounded time.
    virtual ~BasicAsyncLockOperations() = default;

    // ---- around a piece of work: the usual way --------------------------------------------------------

    /// Acquires the lock `key`, runs `work`, and releases the lock. It ends after the release, whatever has ended
    /// the work. The result is that of the work.
    ///
    ///     co_await locks.with_lock("report", {.ttl = 10s}, write_report(db));
    ///
    /// `work` is an awaitable, or a function that returns one. The function may take an `AsyncLockGuard&`. It runs
    /// on a strand of the caller's executor. A cancellation is passed on to it.
    ///
    /// If the lock is lost, the work is cancelled or not begun, and `LeaseLost` is thrown without awaiting the release.
    /// That is so however the work has ended, because a part of it may have run beside another holder. After
    /// `shutdown()`, work that throws counts as cancelled. In both cases, `std::rethrow_if_nested` gives the work's
    /// exception. A failed release is only logged or reported to the observer, and is repeated in the background.
    ///
    /// With a `std::error_code&`, the result is that of `try_with_lock()`, and any other exception of the work is still
    /// thrown. Handler: `void(std::exception_ptr, Result)`, or `void(std::exception_ptr)` for work without a result.
    template <typename Work, typename Token = Throwing>
    auto with_lock(std::string_view key, const AsyncLockOptions& options, Work&& work, Token&& token = {}) {
        return launch_scope(checked(key, options, {}), std::forward<Work>(work), std::forward<Token>(token));
    }

    /// Acquires the lock `key` if it becomes free within `wait_timeout`, runs `work` as `with_lock()` does, and
    /// releases the lock. A lock that is still held is no failure. The result says whether the work has run: it is a
    /// `bool`, or an optional of what the work returns.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::exception_ptr, std::optional<Result>)`, or
    /// `void(std::exception_ptr, bool has_run)` for work without a result.
    template <typename Work, typename Token = Throwing>
    auto try_with_lock(std::string_view key, const AsyncLockOptions& options, Work&& work,
                       Token&& token = {}) {
        return detail::asio::launch_optional_scope<Net>(client_, checked(key, options, {.may_be_held = true}),
                                                        std::forward<Work>(work), std::forward<Token>(token));
    }

    // ---- with a guard: where no scope fits ------------------------------------------------------------

    /// Acquires the lock `key`, and refreshes it while the guard lives. If the lock is still held after `wait_timeout`,
    /// the error is `Errc::lock_held`. After a failure, the guard holds nothing. With a `std::error_code&`, the result
    /// is an optional guard.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, AsyncLockGuard)`.
    template <typename Token = Throwing>
    auto lock(std::string_view key, const AsyncLockOptions& options = {}, Token&& token = {}) {
        using Value = std::conditional_t<detail::asio::sets_error_code<Token>, MaybeGuard<Guard>, Guard>;
        return launch(detail::asio::AcquireGuard<Guard, Value>{checked(key, options, {})},
                      std::forward<Token>(token));
    }

    /// Acquires the lock `key` if it becomes free within `wait_timeout`, and refreshes it while the guard lives. A lock
    /// that is still held is no failure: the result is then empty.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, std::optional<AsyncLockGuard>)`.
    template <typename Token = Throwing>
    auto try_lock(std::string_view key, const AsyncLockOptions& options = {}, Token&& token = {}) {
        return launch(detail::asio::AcquireGuard<Guard, MaybeGuard<Guard>>{checked(key, options,
                                                                                   {.may_be_held = true})},
                      std::forward<Token>(token));
    }

    // ---- several keys at once -------------------------------------------------------------------------

    /// Acquires all of `keys` or none, runs `work` as `with_lock()` does, and releases the locks. The work may take an
    /// `AsyncMultiLockGuard&`. The loss of any key cancels the work.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::exception_ptr, Result)`, or
    /// `void(std::exception_ptr)` for work without a result.
    template <typename Work, typename Token = Throwing>
    auto with_lock_all(const std::vector<std::string>& keys, const AsyncLockOptions& options, Work&& work,
                       Token&& token = {}) {
        return launch_scope(checked(keys, options, {}), std::forward<Work>(work), std::forward<Token>(token));
    }

    /// Acquires all of `keys` or none, runs `work`, and releases the locks. A lock that is still held after
    /// `wait_timeout` is no failure. The result says whether the work has run: it is a `bool`, or an optional of what
    /// the work returns.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::exception_ptr, std::optional<Result>)`, or
    /// `void(std::exception_ptr, bool has_run)` for work without a result.
    template <typename Work, typename Token = Throwing>
    auto try_with_lock_all(const std::vector<std::string>& keys, const AsyncLockOptions& options, Work&& work,
                           Token&& token = {}) {
        return detail::asio::launch_optional_scope<Net>(client_,
                                                        checked(keys, options, {.may_be_held = true}),
                                                        std::forward<Work>(work), std::forward<Token>(token));
    }

    /// Acquires all of `keys` or none. After a failure, the guard holds nothing. With a `std::error_code&`, the result
    /// is an optional guard. A failure or a cancellation does not await the release of the keys that were taken.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, AsyncMultiLockGuard)`.
    template <typename Token = Throwing>
    auto lock_all(const std::vector<std::string>& keys, const AsyncLockOptions& options = {},
                  Token&& token = {}) {
        using Value =
            std::conditional_t<detail::asio::sets_error_code<Token>, MaybeGuard<MultiGuard>, MultiGuard>;
        return launch(AcquireAll<Value>{checked(keys, options, {})}, std::forward<Token>(token));
    }

    /// Acquires all of `keys` or none. A lock that is still held after `wait_timeout` is no failure: the result is then
    /// empty.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code,
    /// std::optional<AsyncMultiLockGuard>)`.
    template <typename Token = Throwing>
    auto try_lock_all(const std::vector<std::string>& keys, const AsyncLockOptions& options = {},
                      Token&& token = {}) {
        return launch(AcquireAll<MaybeGuard<MultiGuard>>{checked(keys, options, {.may_be_held = true})},
                      std::forward<Token>(token));
    }

    // ---- leader election ------------------------------------------------------------------------------

    /// Runs `work` each time this process becomes the holder of the lock `key`, until `shutdown()`. It has only the form
    /// for `co_await` and `co_spawn`.
    ///
    ///     co_await locks.run_as_leader("scheduler", {.ttl = 10s}, schedule_jobs);
    ///
    /// `work` is a function as for `with_lock()`, and returns an `awaitable<void>`. It is cancelled at a loss, and the
    /// call then waits for the lock again. It waits without a limit, whatever `wait_timeout` says, and so outlasts an
    /// outage.
    ///
    /// It returns after `shutdown()`, or if `work` returns with the lock still held. Any other end throws as that of
    /// `with_lock()` does: a cancellation, an exception of the work, or an `Error` that waiting cannot cure. What the
    /// work throws after a loss or after `shutdown()` is dropped, so catch inside it what you must know of.
    template <typename Work>
    [[nodiscard]] auto run_as_leader(std::string_view key, AsyncLockOptions options, Work&& work) {
        constexpr bool is_called = detail::asio::LooksAwaitable<std::decay_t<Work>> &&
                                   !detail::asio::makes_awaitables<std::decay_t<Work>, Guard>;
        static_assert(
            !is_called,
            "kunci: a leader's work runs once for each term, so pass the function and do not call it");
        options.wait_timeout = TimeSpan::max();
        if constexpr (is_called) {
            return std::forward<Work>(work);  // so that no further error follows
        } else {
            return detail::asio::run_terms<Net>(client_, checked(key, options, {}), std::forward<Work>(work));
        }
    }

    // ---- manually: with a token that may be stored and passed on --------------------------------------

    /// Acquires the lock `key` without a guard: you call `refresh()` and `release()` with the `LockToken`. If the lock
    /// is still held after `wait_timeout`, the error is `Errc::lock_held`. In the forms that do not throw, the result
    /// is an optional token.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, std::optional<LockToken>)`.
    template <typename Token = Throwing>
    auto acquire(std::string_view key, const AsyncLockOptions& options = {}, Token&& token = {}) {
        detail::asio::AcquireToken operation{checked(key, options, {.token = true})};
        if constexpr (detail::asio::throws<Token>) {
            return detail::asio::unwrap<Net, LockToken>(launch(std::move(operation), token));
        } else {
            return launch(std::move(operation), std::forward<Token>(token));
        }
    }

    /// Acquires the lock `key` without a guard. A lock that is still held after `wait_timeout` is no failure: the
    /// result is then empty.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, std::optional<LockToken>)`.
    template <typename Token = Throwing>
    auto try_acquire(std::string_view key, const AsyncLockOptions& options = {}, Token&& token = {}) {
        return launch(detail::asio::AcquireToken{checked(key, options, {.token = true, .may_be_held = true})},
                      std::forward<Token>(token));
    }

    /// Releases the lock of `tenure`. The result says whether the lock was held until now. The operation updates
    /// `tenure`, so keep it, and leave it alone, until the operation has ended.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, bool was_held)`.
    template <typename Token = Throwing>
    auto release(LockToken& tenure, Token&& token = {}) {
        return launch(detail::asio::UseToken{tenure, std::nullopt}, std::forward<Token>(token));
    }
    /// Releases the lock of a const token, which is copied. The result says whether the lock was held until now.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, bool was_held)`.
    template <typename Token = Throwing>
    auto release(const LockToken& tenure, Token&& token = {}) {
        return launch(detail::asio::UseToken{tenure, std::nullopt}, std::forward<Token>(token));
    }

    /// Extends the lock to `ttl`. The result says whether the lock is still held. The operation writes the new lease
    /// into `tenure`, so keep it, and leave it alone, until the operation has ended.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, bool is_held)`.
    template <typename Token = Throwing>
    auto refresh(LockToken& tenure, TimeSpan ttl, Token&& token = {}) {
        client_->engine().validate(ttl);
        return launch(detail::asio::UseToken{tenure, ttl}, std::forward<Token>(token));
    }
    /// Extends the lock to `ttl`, but does not update the const token. The result says whether the server still had the
    /// lock.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, bool is_held)`.
    template <typename Token = Throwing>
    auto refresh(const LockToken& tenure, TimeSpan ttl, Token&& token = {}) {
        client_->engine().validate(ttl);
        return launch(detail::asio::UseToken{tenure, ttl}, std::forward<Token>(token));
    }

    // ---- without taking a lock ------------------------------------------------------------------------

    /// Finds out who holds the lock `key`, and how many wait for it. The result is a `LockHolders`, which is optional
    /// in the forms that do not throw. A cancellation ends the call at once, and so does a `shutdown()` that begins
    /// meanwhile.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, std::optional<LockHolders>)`.
    template <typename Token = Throwing>
    auto holders(std::string_view key, Token&& token = {}) {
        detail::asio::ReadHolders operation = detail::asio::checked_read_of_holders(client_->engine(), key);
        if constexpr (detail::asio::throws<Token>) {
            return detail::asio::unwrap<Net, LockHolders>(launch(std::move(operation), token));
        } else {
            return launch(std::move(operation), std::forward<Token>(token));
        }
    }

    // ---- the end of a service -------------------------------------------------------------------------

    /// Ends all locks of this client in order. The result is a `bool`: true if the lock of each guard is released.
    /// It is false if one may have stayed taken, because its server did not answer, or because a holder with a
    /// `lock_delay` has not let go. A release that has failed before is repeated. `hold_at_least` still applies.
    ///
    /// All acquires end with `Errc::cancelled`, also later ones. The work of `with_lock()` is cancelled. Each guard's
    /// `held()` turns false, its stop token is stopped, and it is no longer refreshed. A `LockToken` is left alone.
    ///
    /// A lock stays taken until its holder lets go, so work can end safely in the rest of its lease. The operation
    /// waits for that, at most until the leases end. So first release a guard that no code watches. A cancellation
    /// ends only this wait.
    ///
    /// Without `token`, the call is for `co_await`. Handler: `void(std::error_code, bool has_released_all)`.
    template <typename Token = Throwing>
    auto shutdown(Token&& token = {}) {
        return launch(detail::asio::ShutDown{}, std::forward<Token>(token));
    }

    /// Throws `std::invalid_argument` if `key` or an option is invalid. Sends nothing to the server.
    void validate(std::string_view key, const AsyncLockOptions& options) const {
        client_->engine().validate(key, detail::lock_options_of(options));
    }

    /// Returns the current time on the client's clock, for comparison with `valid_until()`.
    [[nodiscard]] TimePoint now() const { return SteadyClock::now(); }

    /// Returns the executor that the client runs on. It is empty once the event loop is being destroyed.
    [[nodiscard]] executor_type get_executor() const { return client_->executor_if_any(); }

    /// \private
    template <typename Rep, typename Period>
    KUNCI_REFUSED_TIME void lock(std::string_view /*key*/, std::chrono::duration<Rep, Period> /*time*/,
                                 auto&&... /*last*/) {}
    /// \private
    template <typename Rep, typename Period>
    KUNCI_REFUSED_TIME void try_lock(std::string_view /*key*/, std::chrono::duration<Rep, Period> /*time*/,
                                     auto&&... /*last*/) {}
    /// \private
    KUNCI_REFUSED_WORK void with_lock(std::string_view /*key*/, auto&& /*work*/) {}
    /// \private
    KUNCI_REFUSED_WORK void try_with_lock(std::string_view /*key*/, auto&& /*work*/) {}

  protected:
    /// \private
    explicit BasicAsyncLockOperations(detail::asio::AsioClient<Net>::Handle client)
        : client_{std::move(client)} {}
    /// Takes over another client.
    BasicAsyncLockOperations(BasicAsyncLockOperations&&) noexcept = default;
    /// Drops this client, and takes over another one.
    BasicAsyncLockOperations& operator=(BasicAsyncLockOperations&&) noexcept = default;

  private:
    template <typename Value>
    using AcquireAll = detail::asio::AcquireGuard<MultiGuard, Value, detail::asio::AcquireAllArguments>;

    [[nodiscard]] auto checked(const auto& keys, const AsyncLockOptions& options,
                               detail::AcquirePurpose purpose) const {
        return detail::asio::checked_arguments(client_->engine(), keys, options, purpose);
    }

    template <typename Arguments, typename Work, typename Token>
    auto launch_scope(Arguments arguments, Work&& work, Token&& token) const {
        if constexpr (detail::asio::sets_error_code<Token>) {
            return detail::asio::launch_optional_scope<Net>(client_, std::move(arguments),
                                                            std::forward<Work>(work), token);
        } else {
            return detail::asio::launch_plain_scope<Net>(
                client_, std::move(arguments), std::forward<Work>(work), std::forward<Token>(token));
        }
    }

    template <typename Operation, typename Token>
    auto launch(Operation operation, Token&& token) const {
        return detail::asio::launch<Net>(client_, std::move(operation), std::forward<Token>(token));
    }

    detail::asio::AsioClient<Net>::Handle client_;
};

}  // namespace kunci
