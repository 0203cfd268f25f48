// What the script lone_path lets callgrind look at: one lock that is taken and released, by a client that has
// done so before.
//
// usage: lone_path URL
#include <kunci/hiredis.hpp>

#include <cstdlib>

namespace {

bool take_and_release(kunci::LockOperations& locks) {
    auto token = locks.try_acquire("k");
    return token && locks.release(*token);
}

bool counted_lock(kunci::LockOperations& locks) {
    return take_and_release(locks);
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 2) return EXIT_FAILURE;
    kunci::RedisLock locks{argv[1]};
    return take_and_release(locks) && counted_lock(locks) ? EXIT_SUCCESS : EXIT_FAILURE;
}
