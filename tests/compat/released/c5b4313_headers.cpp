// The headers for users that this release adds keep their paths.
#include <kunci/adapters/asio/clients.hpp>
#include <kunci/adapters/asio/guard.hpp>
#include <kunci/adapters/asio/lock_operations.hpp>
#include <kunci/adapters/asio/net.hpp>
#include <kunci/asio.hpp>
#include <kunci/async_lock_options.hpp>
#include <kunci/connection/async_connection.hpp>
#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/host_and_port.hpp>
#include <kunci/locks.hpp>
#include <kunci/testing/queue_commands.hpp>
#include <kunci/testing/queue_script_twins.hpp>

#include <concepts>

// These need Boost, or take long to compile.
#if !__has_include(<kunci/adapters/boost_asio/net.hpp>)
#error "a released header is missing"
#endif
#if !__has_include(<kunci/adapters/boost_redis/connection.hpp>)
#error "a released header is missing"
#endif
#if !__has_include(<kunci/boost_asio.hpp>)
#error "a released header is missing"
#endif
#if !__has_include(<kunci/boost_redis.hpp>)
#error "a released header is missing"
#endif
#if !__has_include(<kunci/src.hpp>)
#error "a released header is missing"
#endif

static_assert(KUNCI_VERSION_MAJOR > 0 || KUNCI_VERSION_MINOR >= 2);
static_assert(std::same_as<kunci::standalone_asio::AsyncLockGuard, kunci::AsyncLockOperations::Guard>);
static_assert(std::derived_from<kunci::standalone_asio::AsyncDistributedLock, kunci::AsyncLockOperations>);
static_assert(std::derived_from<kunci::standalone_asio::AsyncRedlock, kunci::AsyncLockOperations>);

int main() {
    return 0;
}
