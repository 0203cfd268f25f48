// Readers and writers: any number of processes read the catalogue at once, and an import has it alone.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include <chrono>
#include <cstdio>
#include <shared_mutex>

using namespace std::chrono_literals;

int main(int argc, char** argv) {
    kunci::RedisLock locks{argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0"};
    bool imports_too_soon = false;
    {
        // [readers]
        const auto reader = locks.lock("catalogue", {.wait_timeout = 10s, .shared = true});
        const auto writer = locks.try_lock("catalogue");  // an ordinary lock; empty while anybody reads

        kunci::DistributedMutex catalogue{locks, "catalogue"};
        const std::shared_lock another_reader{catalogue};
        // [/readers]
        imports_too_soon = writer.has_value();
    }
    const bool imports = locks.try_lock("catalogue").has_value();
    std::printf("the import gets in beside two readers: %d, after them: %d\n", imports_too_soon, imports);
    return !imports_too_soon && imports ? 0 : 1;
}
