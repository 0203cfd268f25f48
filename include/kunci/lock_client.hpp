#pragma once

#include <kunci/client_options.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/distributed_lock.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/redlock.hpp>

#include <concepts>
#include <cstddef>
#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

namespace kunci {

namespace detail {
template <typename Vector, typename C = typename Vector::value_type>
using ElementOf = std::enable_if_t<std::is_base_of_v<std::vector<C>, Vector>, C>;
}  // namespace detail

// The parameters are deduced whole, so that a program's own template of this name is the more specialised one.
// `Named` is for a caller who names the type of the connections.

/// Creates the lock client that a configuration asks for: a `DistributedLock` for one connection, and a `Redlock` for
/// several. `servers` is a `std::vector`. Throws like their constructors.
///
///     std::unique_ptr<kunci::LockOperations> locks = kunci::make_lock_client(kunci::hiredis_connections(urls));
template <typename Named = std::nullptr_t, typename Servers = std::vector<Named>,
          std::convertible_to<ClientOptions> Options = ClientOptions,
          Connection C = detail::ElementOf<Servers>>
[[nodiscard]] std::unique_ptr<LockOperations> make_lock_client(Servers servers, Options options = Options()) {
    if (servers.size() == 1)
        return std::make_unique<DistributedLock<C>>(std::move(servers.front()), std::move(options));
    return std::make_unique<Redlock<C>>(std::move(servers), std::move(options));
}

}  // namespace kunci
