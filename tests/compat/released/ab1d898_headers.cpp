// The headers for users that this release adds keep their paths.
#include <kunci/adapters/asio/multi_guard.hpp>
#include <kunci/asio.hpp>
#include <kunci/lock_client.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/multi_lock_guard.hpp>
#include <kunci/parse_time.hpp>
#include <kunci/version.hpp>

#include <concepts>

// These need hiredis.
#if !__has_include(<kunci/adapters/hiredis/connections.hpp>)
#error "a released header is missing"
#endif
#if !__has_include(<kunci/adapters/hiredis/url_list.hpp>)
#error "a released header is missing"
#endif

static_assert(KUNCI_VERSION_MAJOR > 0 || KUNCI_VERSION_MINOR >= 3);
static_assert(
    std::same_as<kunci::standalone_asio::AsyncMultiLockGuard, kunci::AsyncLockOperations::MultiGuard>);

int main() {
    return 0;
}
