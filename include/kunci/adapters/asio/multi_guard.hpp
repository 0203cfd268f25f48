#pragma once

#include <kunci/adapters/asio/guard.hpp>
#include <kunci/detail/refused.hpp>
#include <kunci/engine/asio/call.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/operations.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <stop_token>
#include <string_view>
#include <utility>

namespace kunci {

/// Holds several locks on an event loop. Its name in a program is `AsyncMultiLockGuard`. The locks count as lost as
/// soon as one of them is. What `BasicAsyncLockGuard` says of moving, threads and the destructor holds here, too.
template <typename Net>
class KUNCI_KEEP_IF_AWAITED BasicAsyncMultiLockGuard {
  public:
    /// Creates a guard that holds nothing.
    BasicAsyncMultiLockGuard() = default;

    /// Returns true if all locks are certainly held at this instant. It stays false after a loss or a release. It reads
    /// the clock, so it is right even after the event loop was blocked.
    [[nodiscard]] bool held() const { return all_.held(); }
    /// Returns the time left of the shortest lease, or 0 unless all locks are held.
    [[nodiscard]] Duration remaining() const { return all_.remaining(); }
    /// Returns the time until which all locks are certainly held. Each successful refresh moves it forward.
    [[nodiscard]] TimePoint valid_until() const { return all_.valid_until(); }
    /// Returns a token that is stopped when any of the locks is lost, or the client is shut down. Stop callbacks must
    /// not block.
    [[nodiscard]] std::stop_token stop_token() const { return all_.stop_token(); }
    /// Returns the fencing token of the lock `key`. It is empty unless the option `fencing` was set. Throws
    /// `std::invalid_argument` if `key` is not among the locks.
    [[nodiscard]] FencingToken fencing_token(std::string_view key) const {
        return tenure() ? static_cast<const detail::AsyncTenures&>(*tenure()).fencing_token_of(key)
                        : FencingToken{};
    }

    /// Starts the releases of all locks in reverse order, and ends when all have ended. The result says whether all
    /// locks were held until now. The first failure is reported.
    ///
    /// Handler: `void(std::error_code, bool were_held)`.
    template <typename Token = detail::asio::Throwing>
    auto release(Token&& token = {}) {
        return all_.release(std::forward<Token>(token));
    }

  private:
    friend detail::asio::GuardAccess;

    BasicAsyncMultiLockGuard(const detail::asio::AsioClient<Net>::Handle& client,
                             std::shared_ptr<detail::AsyncTenure> tenure)
        : all_{detail::asio::GuardAccess::make<BasicAsyncLockGuard<Net>>(client, std::move(tenure))} {}

    [[nodiscard]] const std::shared_ptr<detail::AsyncTenure>& tenure() const {
        return detail::asio::GuardAccess::tenure_of(all_);
    }

    BasicAsyncLockGuard<Net> all_;  // of an `AsyncTenures`
};

}  // namespace kunci
