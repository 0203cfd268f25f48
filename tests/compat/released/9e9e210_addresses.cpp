// The functions that this release adds without overloads keep their addresses and their signatures.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "aa1be34_common.hpp"

namespace addresses_of_9e9e210 {

using namespace kunci;
using aa1be34::is;

static_assert(is<void() const>(&DistributedMutex::validate_exclusive));
static_assert(is<Duration() const noexcept>(&HiredisConnection::Poller::extra_time_to_subscribe));
static_assert(is<Duration() const noexcept>(&HiredisConnection::Subscription::extra_time_to_subscribe));

// These have overloads. A private one would break a using-declaration.
struct BlockingClient : LockOperations {
    using LockOperations::try_with_lock;
    using LockOperations::try_with_lock_all;
    using LockOperations::with_lock;
    using LockOperations::with_lock_all;
};

}  // namespace addresses_of_9e9e210

int main() {
    return 0;
}
