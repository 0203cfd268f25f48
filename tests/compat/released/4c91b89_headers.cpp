// The headers for users that this release adds keep their paths, and its enumerators their numbers.
#include <kunci/batch_mutex.hpp>
#include <kunci/distributed_mutex.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/run_every.hpp>
#include <kunci/testing/immediate_poller.hpp>
#include <kunci/version.hpp>

static_assert(KUNCI_VERSION_MAJOR > 0 || KUNCI_VERSION_MINOR >= 6);
static_assert(static_cast<int>(kunci::MutexType::normal) == 0);
static_assert(static_cast<int>(kunci::MutexType::error_checking) == 1);

int main() {
    return 0;
}
