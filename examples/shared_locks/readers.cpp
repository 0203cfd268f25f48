// Readers and writers: any number of processes read the catalogue at once, and an import has it alone.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <cstdio>

using namespace std::chrono_literals;

namespace {

// [readers]
void read_catalogue(kunci::LockOperations& locks, const auto& read) {
    locks.with_lock("catalogue", {.wait_timeout = 10s, .shared = true}, read);
}

/// Returns false while anybody reads.
bool try_import(kunci::LockOperations& locks, const auto& write) {
    return locks.try_with_lock("catalogue", {}, write);  // an ordinary lock
}
// [/readers]

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    kunci::RedisLock first{url};  // these stand for three processes
    kunci::RedisLock second{url};
    kunci::RedisLock importer{url};
    const auto write = [] { std::puts("importing"); };
    bool imports_too_soon = true;
    read_catalogue(first,
                   [&] { read_catalogue(second, [&] { imports_too_soon = try_import(importer, write); }); });
    const bool imports = try_import(importer, write);
    std::printf("the import gets in beside two readers: %d, after them: %d\n", imports_too_soon, imports);
    return !imports_too_soon && imports ? 0 : 1;
}
