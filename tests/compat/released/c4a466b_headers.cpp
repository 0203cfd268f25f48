// The headers for users that this release adds keep their paths.
#include <kunci/adapters/admin/lock_admin.hpp>
#include <kunci/adapters/admin/types.hpp>
#include <kunci/adapters/callback/client.hpp>
#include <kunci/adapters/callback/error.hpp>
#include <kunci/adapters/callback/guard.hpp>
#include <kunci/admin.hpp>
#include <kunci/callback.hpp>
#include <kunci/lock_label.hpp>
#include <kunci/version.hpp>

#include <concepts>

static_assert(KUNCI_VERSION_MAJOR > 0 || KUNCI_VERSION_MINOR >= 5);
static_assert(std::same_as<kunci::CallbackLockGuard, kunci::BasicCallbackLockGuard<false>>);
static_assert(std::same_as<kunci::CallbackMultiLockGuard, kunci::BasicCallbackLockGuard<true>>);

int main() {
    return 0;
}
