#pragma once

#include <kunci/detail/engine.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>

#include <memory>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci {

/// What can be done with locks, whatever nodes they live on: the interface of `DistributedLock`.
///
/// Thread-safe: one object serves all threads and all keys. Every function that has no `std::error_code&`
/// throws an `Error` when it cannot tell what it was asked, and all throw `std::invalid_argument` for options
/// or keys that make no sense, before anything is sent.
class LockOperations {
  public:
    LockOperations(const LockOperations&) = delete;
    LockOperations& operator=(const LockOperations&) = delete;

    // ---- with a guard: the usual way ------------------------------------------------------------------

    /// Takes the lock `key`, waiting for it up to `options.wait_timeout`.
    /// Throws `LockAcquisitionFailed` if somebody else holds it until then, `WaitCancelled` if the wait was
    /// cancelled, another `Error` if the server could not be asked.
    [[nodiscard]] LockGuard lock(std::string_view key, const LockOptions& options = {}) {
        return LockGuard{engine_->lock(key, options, IfHeld::fail, nullptr)};
    }

    /// As `lock`, but empty if somebody else holds it.
    [[nodiscard]] std::optional<LockGuard> try_lock(std::string_view key, const LockOptions& options = {}) {
        return guard_of(engine_->lock(key, options, IfHeld::return_empty, nullptr));
    }

    /// As `lock`, but empty with the reason in `error`; `Errc::lock_held` if somebody else holds it.
    [[nodiscard]] std::optional<LockGuard> lock(std::string_view key, const LockOptions& options,
                                                std::error_code& error) {
        return guard_of(engine_->lock(key, options, IfHeld::fail, &error));
    }

    /// As `try_lock`: empty without an error if somebody else holds it.
    [[nodiscard]] std::optional<LockGuard> try_lock(std::string_view key, const LockOptions& options,
                                                    std::error_code& error) {
        return guard_of(engine_->lock(key, options, IfHeld::return_empty, &error));
    }

    // ---- by hand: a token that may be stored and passed on ----------------------------------------------

    /// As `lock`, but nothing refreshes or releases it: the lock ends by `release`, or after the TTL.
    [[nodiscard]] LockToken acquire(std::string_view key, const LockOptions& options = {}) {
        return *engine_->acquire(key, options, IfHeld::fail, nullptr);
    }

    /// As `acquire`, but empty if somebody else holds it.
    [[nodiscard]] std::optional<LockToken> try_acquire(std::string_view key,
                                                       const LockOptions& options = {}) {
        return engine_->acquire(key, options, IfHeld::return_empty, nullptr);
    }

    /// As `acquire`, but empty with the reason in `error`; `Errc::lock_held` if somebody else holds it.
    [[nodiscard]] std::optional<LockToken> acquire(std::string_view key, const LockOptions& options,
                                                   std::error_code& error) {
        return engine_->acquire(key, options, IfHeld::fail, &error);
    }

    /// As `try_acquire`: empty without an error if somebody else holds it.
    [[nodiscard]] std::optional<LockToken> try_acquire(std::string_view key, const LockOptions& options,
                                                       std::error_code& error) {
        return engine_->acquire(key, options, IfHeld::return_empty, &error);
    }

    /// Gives the lock back. True: it was ours until now, and is free. False: it was not ours any more (expired,
    /// taken, or released before), and nothing was touched. If it throws, the same token can be released again,
    /// but it is burnt: the release may still come into effect, so the token cannot be refreshed any more.
    /// If an attempt to acquire it had no answer and may yet be executed, the release is repeated in the background
    /// for one TTL, so that no key comes back; a token that was rebuilt from its strings knows of no such attempt.
    [[nodiscard]] bool release(LockToken& token) { return engine_->release(token, nullptr); }

    /// As above, but reports through `error`, and then returns false.
    [[nodiscard]] bool release(LockToken& token, std::error_code& error) {
        return engine_->release(token, &error);
    }

    /// As above, for a token that cannot note it: after this it must not be refreshed.
    [[nodiscard]] bool release(const LockToken& token) { return engine_->release(token, nullptr); }
    [[nodiscard]] bool release(const LockToken& token, std::error_code& error) {
        return engine_->release(token, &error);
    }

    /// Raises the time the lock still lives to `ttl`; it never shortens it. True: it is ours, and `token` knows
    /// its new `valid_until()`. False: it is not ours any more; a tenure that is over is never revived. If it
    /// throws, `token` knows what is left: as much as before, or longer, unless one of several servers has refused it and the
    /// rest are too few. Then `valid_until()` has come. A guard's token may be refreshed for longer
    /// than the guard's TTL, by any process. That time holds until the lock is released, as the guard does when it ends.
    [[nodiscard]] bool refresh(LockToken& token, TimeSpan ttl) {
        return engine_->refresh(token, ttl, nullptr);
    }

    /// As above, but reports through `error`, and then returns false.
    [[nodiscard]] bool refresh(LockToken& token, TimeSpan ttl, std::error_code& error) {
        return engine_->refresh(token, ttl, &error);
    }

    /// As above, for a token that cannot note its new validity: so it is not asked for its old one either, and the
    /// server alone decides. It is the way to refresh a copy, which does not know how far another has come.
    [[nodiscard]] bool refresh(const LockToken& token, TimeSpan ttl) {
        return engine_->refresh(token, ttl, nullptr);
    }
    [[nodiscard]] bool refresh(const LockToken& token, TimeSpan ttl, std::error_code& error) {
        return engine_->refresh(token, ttl, &error);
    }

    /// Throws `std::invalid_argument` if a lock with this key and these options would be refused.
    void validate(std::string_view key, const LockOptions& options) const { engine_->validate(key, options); }

    /// The instant by the clock that `valid_until()` is told in.
    [[nodiscard]] TimePoint now() const { return engine_->clock().now(); }

  protected:
    explicit LockOperations(std::shared_ptr<detail::Engine> engine) : engine_{std::move(engine)} {}
    LockOperations(LockOperations&&) noexcept = default;
    LockOperations& operator=(LockOperations&& other) noexcept {
        if (engine_ && engine_ != other.engine_) engine_->await_callbacks();
        engine_ = std::move(other.engine_);
        return *this;
    }
    /// Waits for the callbacks of its background threads that run at this moment, unless it is called from one.
    ~LockOperations() {
        if (engine_) engine_->await_callbacks();
    }

  private:
    friend class DistributedMutex;

    using IfHeld = detail::IfHeld;

    [[nodiscard]] static std::optional<LockGuard> guard_of(std::shared_ptr<detail::HeldLock>&& held) {
        if (!held) return std::nullopt;
        return LockGuard{std::move(held)};
    }

    std::shared_ptr<detail::Engine> engine_;
};

}  // namespace kunci
