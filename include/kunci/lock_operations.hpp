#pragma once

#include <kunci/engine/driver/failure.hpp>
#include <kunci/engine/driver/lock_client.hpp>
#include <kunci/engine/driver/tenure_keeper.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>
#include <variant>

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
        auto acquired = client_->acquire(key, options, {.holder_ttl = true});
        return guard(held_or_raise(acquired), options);
    }

    /// As `lock`, but empty if somebody else holds it.
    [[nodiscard]] std::optional<LockGuard> try_lock(std::string_view key, const LockOptions& options = {}) {
        auto acquired = client_->acquire(key, options, {});
        if (is_refusal(acquired)) return std::nullopt;
        return guard(held_or_raise(acquired), options);
    }

    /// As `lock`, but empty with the reason in `error`; `Errc::lock_held` if somebody else holds it.
    [[nodiscard]] std::optional<LockGuard> lock(std::string_view key, const LockOptions& options,
                                                std::error_code& error) {
        auto acquired = client_->acquire(key, options, {});
        if (!report(acquired, error)) return std::nullopt;
        return guard(acquired, options);
    }

    /// As `try_lock`: empty without an error if somebody else holds it.
    [[nodiscard]] std::optional<LockGuard> try_lock(std::string_view key, const LockOptions& options,
                                                    std::error_code& error) {
        auto result = lock(key, options, error);
        if (error == Errc::lock_held) error.clear();
        return result;
    }

    // ---- by hand: a token that may be stored and passed on ----------------------------------------------

    /// As `lock`, but nothing refreshes or releases it: the lock ends by `release`, or after the TTL.
    [[nodiscard]] LockToken acquire(std::string_view key, const LockOptions& options = {}) {
        auto acquired = client_->acquire(key, options, {.token = true, .holder_ttl = true});
        return token_of(held_or_raise(acquired));
    }

    /// As `acquire`, but empty if somebody else holds it.
    [[nodiscard]] std::optional<LockToken> try_acquire(std::string_view key,
                                                       const LockOptions& options = {}) {
        auto acquired = client_->acquire(key, options, {.token = true});
        if (is_refusal(acquired)) return std::nullopt;
        return token_of(held_or_raise(acquired));
    }

    /// As `acquire`, but empty with the reason in `error`; `Errc::lock_held` if somebody else holds it.
    [[nodiscard]] std::optional<LockToken> acquire(std::string_view key, const LockOptions& options,
                                                   std::error_code& error) {
        auto acquired = client_->acquire(key, options, {.token = true});
        if (!report(acquired, error)) return std::nullopt;
        return token_of(acquired);
    }

    /// As `try_acquire`: empty without an error if somebody else holds it.
    [[nodiscard]] std::optional<LockToken> try_acquire(std::string_view key, const LockOptions& options,
                                                       std::error_code& error) {
        auto result = acquire(key, options, error);
        if (error == Errc::lock_held) error.clear();
        return result;
    }

    /// Gives the lock back. True: it was ours until now, and is free. False: it was not ours any more (expired,
    /// taken, or released before), and nothing was touched. If it throws, the same token can be released again,
    /// but it is burnt: the release may still come into effect, so the token cannot be refreshed any more.
    /// If an attempt to acquire it had no answer and may yet be executed, the release is repeated in the background
    /// for one TTL, so that no key comes back; a token that was rebuilt from its strings knows of no such attempt.
    [[nodiscard]] bool release(LockToken& token) { return value_or_raise(released(token)); }

    /// As above, but reports through `error`, and then returns false.
    [[nodiscard]] bool release(LockToken& token, std::error_code& error) {
        const auto result = released(token);
        return report(result, error) && std::get<bool>(result);
    }

    /// As above, for a token that cannot note it: after this it must not be refreshed.
    [[nodiscard]] bool release(const LockToken& token) {
        return value_or_raise(client_->release(token, token.known_));
    }
    [[nodiscard]] bool release(const LockToken& token, std::error_code& error) {
        const auto result = client_->release(token, token.known_);
        return report(result, error) && std::get<bool>(result);
    }

    /// Raises the time the lock still lives to `ttl`; it never shortens it. True: it is ours, and `token` knows
    /// its new `valid_until()`. False: it is not ours any more; a tenure that is over is never revived. If it
    /// throws, `token` knows what is left: as much as before, or longer, unless one of several servers has refused it and the
    /// rest are too few. Then `valid_until()` has come. A token of a guard is refreshed to
    /// twice the guard's TTL at most, since the guard brings back what is beyond; whoever rebuilds such a token from its
    /// strings has to see to that himself.
    [[nodiscard]] bool refresh(LockToken& token, TimeSpan ttl) {
        return value_or_raise(refreshed(token, ttl));
    }

    /// As above, but reports through `error`, and then returns false.
    [[nodiscard]] bool refresh(LockToken& token, TimeSpan ttl, std::error_code& error) {
        const auto result = refreshed(token, ttl);
        return report(result, error) && std::get<bool>(result);
    }

    /// As above, for a token that cannot note its new validity: so it is not asked for its old one either, and the
    /// server alone decides. It is the way to refresh a copy, which does not know how far another has come.
    [[nodiscard]] bool refresh(const LockToken& token, TimeSpan ttl) {
        LockToken copy = token;
        copy.known_.valid_until = (TimePoint::min)();
        return refresh(copy, ttl);
    }
    [[nodiscard]] bool refresh(const LockToken& token, TimeSpan ttl, std::error_code& error) {
        LockToken copy = token;
        copy.known_.valid_until = (TimePoint::min)();
        return refresh(copy, ttl, error);
    }

    /// Throws `std::invalid_argument` if a lock with this key and these options would be refused.
    void validate(std::string_view key, const LockOptions& options) const {
        static_cast<void>(LockKey{client_->options().key_prefix, key});
        static_cast<void>(driver::terms_of(client_->options(), options));
    }

    /// The instant by the clock that `valid_until()` is told in.
    [[nodiscard]] TimePoint now() const { return client_->clock().now(); }

  protected:
    explicit LockOperations(std::shared_ptr<driver::LockClient> client) : client_{std::move(client)} {}
    LockOperations(LockOperations&&) noexcept = default;
    LockOperations& operator=(LockOperations&& other) noexcept {
        if (client_ && client_ != other.client_) client_->await_callbacks();
        client_ = std::move(other.client_);
        return *this;
    }
    /// Waits for the callbacks of its background threads that run at this moment, unless it is called from one.
    ~LockOperations() {
        if (client_) client_->await_callbacks();
    }

  private:
    friend class DistributedMutex;

    template <typename Value>
    [[nodiscard]] static Value&& value_or_raise(std::variant<Value, driver::Failure>&& result) {
        if (const auto* failure = std::get_if<driver::Failure>(&result)) driver::raise(*failure);
        return std::get<Value>(std::move(result));
    }

    [[nodiscard]] static driver::LockClient::Acquired& held_or_raise(driver::LockClient::Acquired& acquired) {
        if (acquired.failure) driver::raise(*acquired.failure);
        return acquired;
    }

    /// Returns whether there is a value.
    template <typename Value>
    [[nodiscard]] static bool report(const std::variant<Value, driver::Failure>& result,
                                     std::error_code& error) {
        return report(std::get_if<driver::Failure>(&result), error);
    }
    [[nodiscard]] static bool report(const driver::LockClient::Acquired& acquired, std::error_code& error) {
        return report(acquired.failure ? &*acquired.failure : nullptr, error);
    }
    [[nodiscard]] static bool report(const driver::Failure* failure, std::error_code& error) {
        error = failure != nullptr ? make_error_code(failure->code) : std::error_code{};
        return failure == nullptr;
    }

    [[nodiscard]] static bool is_refusal(const driver::LockClient::Acquired& acquired) {
        return acquired.failure && acquired.failure->code == Errc::lock_held;
    }

    [[nodiscard]] LockToken token_of(driver::LockClient::Acquired& acquired) const {
        protocol::Lease& lease = acquired.lease;
        driver::LockClient::CleanUp clean_up{*client_, lease};  // if there is no memory for a long key
        LockToken token{lease.key(), lease.token(), lease.valid_until()};
        clean_up.dismiss();
        token.fencing_token_ = lease.fencing_token();
        token.known_.traces = lease.remains().traces();
        token.known_.taken_until = lease.taken_until();
        client_->tell_acquired(token, acquired);
        return token;
    }

    [[nodiscard]] driver::LockClient::Released released(LockToken& token) {
        token.burnt_ = true;
        auto result = client_->release(token, token.known_);
        const auto* failure = std::get_if<driver::Failure>(&result);
        if (failure == nullptr) token.known_.valid_until = (TimePoint::min)();
        token.known_.release_in_doubt =
            failure != nullptr &&
            (token.known_.release_in_doubt || group_of(failure->code) == Errc::maybe_executed);
        return result;
    }

    /// The token learns from each outcome, a failure too.
    [[nodiscard]] std::variant<bool, driver::Failure> refreshed(LockToken& token, TimeSpan ttl) {
        if (token.burnt_) return false;
        return client_->refresh(token, token.known_, (std::min)(ttl, TimeSpan{token.longest_refresh_}));
    }

    /// Takes the lease over. The observer is told when that is being refreshed, so it may take its time.
    [[nodiscard]] LockGuard guard(driver::LockClient::Acquired& acquired, const LockOptions& options) const {
        LockGuard guard{driver::keep(client_, std::move(acquired.lease), options.own_refresher)};
        if (client_->options().observer != nullptr) client_->tell_acquired(guard.token(), acquired);
        return guard;
    }

    std::shared_ptr<driver::LockClient> client_;
};

}  // namespace kunci
