#pragma once

#include <kunci/adapters/asio/guard.hpp>
#include <kunci/adapters/asio/multi_guard.hpp>
#include <kunci/adapters/callback/impl/launch.hpp>
#include <kunci/detail/refused.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <stop_token>
#include <string_view>
#include <type_traits>
#include <utility>

namespace kunci {

/// Holds a lock of a `CallbackLockClient`, which refreshes it for as long as the guard lives. Its name in a program is
/// `CallbackLockGuard`, or `CallbackMultiLockGuard` if it holds several locks.
///
/// A guard is move-only. A default-constructed or moved-from guard holds nothing. It may end on any thread, and may
/// outlive its client. All member functions are thread-safe, except for moving and destruction.
template <bool IsMulti>
class KUNCI_KEEP_IF_AWAITED BasicCallbackLockGuard {
  public:
    /// Creates a guard that holds nothing.
    BasicCallbackLockGuard() = default;
    /// Takes over the lock of another guard, which then holds nothing.
    BasicCallbackLockGuard(BasicCallbackLockGuard&&) noexcept = default;
    /// Gives up this guard's lock as the destructor would, and takes over the lock of `other`.
    BasicCallbackLockGuard& operator=(BasicCallbackLockGuard&& other) noexcept {
        BasicCallbackLockGuard taken{std::move(other)};
        std::swap(owner_, taken.owner_);
        std::swap(guard_, taken.guard_);
        return *this;
    }
    BasicCallbackLockGuard(const BasicCallbackLockGuard&) = delete;
    BasicCallbackLockGuard& operator=(const BasicCallbackLockGuard&) = delete;

    /// Stops refreshing, and leaves the release to the client. It does not wait, so other clients may find the lock
    /// taken for a moment. Only the last guard of a destroyed client waits, in place of the client's destructor.
    ~BasicCallbackLockGuard() = default;

    /// Returns true if the lock is certainly held at this instant. It stays false after a loss or a release. It reads
    /// the clock, so it is right even after the event loop was blocked.
    [[nodiscard]] bool held() const { return guard_.held(); }
    /// Returns the time left of the lease, or 0 if the lock is not held.
    [[nodiscard]] Duration remaining() const { return guard_.remaining(); }
    /// Returns the time until which the lock is certainly held. Each successful refresh moves it forward.
    [[nodiscard]] TimePoint valid_until() const { return guard_.valid_until(); }
    /// Returns a token that is stopped when the lock is lost. A release does not stop it. Stop callbacks run on a
    /// thread of the client, and are never posted. They may block, but each one that does takes a thread.
    [[nodiscard]] std::stop_token stop_token() const { return guard_.stop_token(); }
    /// Returns the number with which a resource can reject earlier holders. It is empty unless the option `fencing` was
    /// set.
    [[nodiscard]] FencingToken fencing_token() const
        requires(!IsMulti)
    {
        return guard_.fencing_token();
    }
    /// Returns the fencing token of the lock `key`. It is empty unless the option `fencing` was set. Throws
    /// `std::invalid_argument` if `key` is not among the locks.
    [[nodiscard]] FencingToken fencing_token(std::string_view key) const
        requires IsMulti
    {
        return guard_.fencing_token(key);
    }
    /// Returns the key and the secret of the lock. The token does not keep the lock alive. REQUIRES: the guard was
    /// given a lock, and was not moved from.
    [[nodiscard]] LockToken token() const
        requires(!IsMulti)
    {
        return guard_.token();
    }

    /// Releases the lock. The result says whether the lock was held until now. The guard need not live until the result
    /// comes, so do not move it into the callback.
    ///
    /// Callback: `void(const CallbackError&, bool was_held)`. Without a callback, the call is for `co_await`.
    ///
    /// A guard that is default-constructed, moved from, or the result of a failure has no client. Its callback runs
    /// inside this call.
    template <typename... Callback>
        requires detail::callback::CallbackOrNone<Callback...>
    auto release(Callback&&... callback) {
        using Release = detail::asio::ReleaseGuard;
        detail::callback::Request<Release> request{owner_ ? owner_->shared_from_this() : nullptr,
                                                   Release{detail::asio::GuardAccess::tenure_of(guard_)}};
        return detail::callback::launch(std::move(request), std::forward<Callback>(callback)...);
    }

  private:
    friend detail::asio::GuardAccess;

    using AsioGuard = std::conditional_t<IsMulti, BasicAsyncMultiLockGuard<detail::callback::Net>,
                                         BasicAsyncLockGuard<detail::callback::Net>>;

    /// Both arguments are null after a failure.
    BasicCallbackLockGuard(detail::callback::Handle owner, std::shared_ptr<detail::AsyncTenure> tenure)
        : owner_{std::move(owner)},
          guard_{owner_ ? detail::asio::GuardAccess::make<AsioGuard>(owner_->client(), std::move(tenure))
                        : AsioGuard{}} {}

    detail::callback::Handle owner_;  // ends after `guard_`, so that the last one finds the release begun
    AsioGuard guard_;
};

/// Holds a lock of a `CallbackLockClient`. The client refreshes the lock while the guard lives, and releases it
/// afterwards. `BasicCallbackLockGuard` has the details.
using CallbackLockGuard = BasicCallbackLockGuard<false>;
/// Holds several locks of a `CallbackLockClient`. All count as lost as soon as one of them is lost.
/// `BasicCallbackLockGuard` has the details.
using CallbackMultiLockGuard = BasicCallbackLockGuard<true>;

}  // namespace kunci
