#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/refused.hpp>
#include <kunci/engine/asio/call.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <stop_token>
#include <utility>

namespace kunci {

/// Holds a lock on an event loop. Its name in a program is `AsyncLockGuard`. The client refreshes the lock for as
/// long as the guard lives and the event loop runs.
///
///     auto guard = co_await locks.lock("report", {.ttl = 10s});
///     while (guard.held() && has_work()) co_await do_some_work();
///     co_await guard.release();
///
/// A guard is move-only. A default-constructed or moved-from guard holds nothing. It may outlive its lock client
/// and the event loop. All member functions are thread-safe, except for moving and destruction.
template <typename Net>
class KUNCI_KEEP_IF_AWAITED BasicAsyncLockGuard {
  public:
    /// Creates a guard that holds nothing.
    BasicAsyncLockGuard() = default;
    /// Takes over the lock of another guard, which then holds nothing.
    BasicAsyncLockGuard(BasicAsyncLockGuard&&) noexcept = default;
    /// Gives up this guard's lock as the destructor would, and takes over the lock of `other`.
    BasicAsyncLockGuard& operator=(BasicAsyncLockGuard&& other) noexcept {
        BasicAsyncLockGuard taken{std::move(other)};
        std::swap(client_, taken.client_);
        std::swap(tenure_, taken.tenure_);
        return *this;
    }
    BasicAsyncLockGuard(const BasicAsyncLockGuard&) = delete;
    BasicAsyncLockGuard& operator=(const BasicAsyncLockGuard&) = delete;

    /// Stops refreshing, and leaves the release to the client. It does not wait. The release keeps the event loop
    /// running, and the client's next acquire of the same key comes after it, unless its wait ends first.
    /// Other clients may find the lock taken for a moment: await `release()` if that matters. The last guard of a
    /// destroyed client may wait, as the destructor of `BasicAsyncLockOperations` describes.
    ~BasicAsyncLockGuard() {
        if (tenure_) client_->abandon(tenure_);
    }

    /// Returns true if the lock is certainly held at this instant. It stays false after a loss or a release. It reads
    /// the clock, so it is right even after the event loop was blocked.
    [[nodiscard]] bool held() const { return remaining() > Duration::zero(); }
    /// Returns the time left of the lease, or 0 if the lock is not held.
    [[nodiscard]] Duration remaining() const { return tenure_ ? ask(&Tenure::remaining) : Duration::zero(); }
    /// Returns the time until which the lock is certainly held. Each successful refresh moves it forward.
    [[nodiscard]] TimePoint valid_until() const {
        return tenure_ ? ask(&Tenure::valid_until) : TimePoint::min();
    }
    /// Returns a token that is stopped when the lock is lost, or the client is shut down. A release does not stop it.
    /// Stop callbacks must not block. They run on the client's executor, or on a thread of kunci once the event loop
    /// is gone.
    [[nodiscard]] std::stop_token stop_token() const {
        return tenure_ ? ask(&Tenure::stop_token) : std::stop_token{};
    }
    /// Returns the number with which a resource can reject earlier holders. It is empty unless the option `fencing` was
    /// set.
    [[nodiscard]] FencingToken fencing_token() const {
        return tenure_ ? tenure_->fencing_token() : FencingToken{};
    }
    /// Returns the key and the secret of the lock. The token does not keep the lock alive. REQUIRES: the guard was
    /// given a lock, and was not moved from.
    [[nodiscard]] LockToken token() const {
        KUNCI_ASSERT(tenure_ != nullptr);
        return ask(&Tenure::token);
    }

    /// Releases the lock. The result says whether the lock was held until now. A cancellation ends the wait for the
    /// result, but not the release. A default-constructed or moved-from guard has no executor, so bind its handler to
    /// one.
    ///
    /// Handler: `void(std::error_code, bool was_held)`.
    template <typename Token = detail::asio::Throwing>
    auto release(Token&& token = {}) {
        return detail::asio::launch<Net>(client_, detail::asio::ReleaseGuard{tenure_},
                                         std::forward<Token>(token));
    }

  private:
    friend detail::asio::GuardAccess;

    using Handle = detail::asio::AsioClient<Net>::Handle;
    using Tenure = detail::AsyncTenure;

    BasicAsyncLockGuard(Handle client, std::shared_ptr<Tenure> tenure)
        : client_{std::move(client)}, tenure_{std::move(tenure)} {}

    [[nodiscard]] const std::shared_ptr<Tenure>& tenure() const { return tenure_; }

    template <typename Answer>
    [[nodiscard]] Answer ask(Answer (Tenure::*question)()) const {
        return client_->read([&](auto&) { return ((*tenure_).*question)(); });
    }

    Handle client_;
    std::shared_ptr<Tenure> tenure_;
};

}  // namespace kunci
