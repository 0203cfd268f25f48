#pragma once

/// \file
/// Locks without blocking, for Boost.Asio from Boost 1.81. It also includes kunci.hpp.
///
/// Both Asios have the same names for their lock clients and guards. A file that includes both asio.hpp and
/// boost_asio.hpp writes `kunci::boost_asio::` in front of these.

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/adapters/asio/clients.hpp>
#include <kunci/adapters/boost_asio/net.hpp>
#include <kunci/impl/any_options.hpp>
#include <kunci/kunci.hpp>

#include <concepts>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace kunci {
inline namespace boost_asio {

/// See `BasicAsyncDistributedLock`.
using AsyncDistributedLock = BasicAsyncDistributedLock<asio_detail::BoostAsio>;
/// See `BasicAsyncRedlock`.
using AsyncRedlock = BasicAsyncRedlock<asio_detail::BoostAsio>;
/// See `BasicAsyncLockOperations`.
using AsyncLockOperations = BasicAsyncLockOperations<asio_detail::BoostAsio>;
/// See `BasicAsyncLockGuard`.
using AsyncLockGuard = BasicAsyncLockGuard<asio_detail::BoostAsio>;
/// See `BasicAsyncMultiLockGuard`.
using AsyncMultiLockGuard = BasicAsyncMultiLockGuard<asio_detail::BoostAsio>;

/// Creates an `AsyncDistributedLock` for one connection, and an `AsyncRedlock` for several. Throws like their
/// constructors. `servers` is a `std::vector`.
template <typename Named = std::nullptr_t, typename Servers = std::vector<Named>,
          std::convertible_to<ClientOptions> Options = ClientOptions,
          EventLoopConnection C = detail::ElementOf<Servers>>
[[nodiscard]] std::unique_ptr<AsyncLockOperations> make_lock_client(
    const AsyncLockOperations::executor_type& executor, Servers servers, Options options = Options()) {
    return asio_detail::make_lock_client<asio_detail::BoostAsio>(executor, std::move(servers),
                                                                 std::move(options));
}
/// \private
template <int = 0>
KUNCI_REFUSED_URLS std::unique_ptr<AsyncLockOperations> make_lock_client(
    const AsyncLockOperations::executor_type&, detail::AnyUrls, detail::AnyOptions = {});

}  // namespace boost_asio
}  // namespace kunci

#endif  // KUNCI_CAN_COMPILE
