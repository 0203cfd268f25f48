// A semaphore: at most three exports run at once, on however many machines.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <cstdio>
#include <functional>

using namespace std::chrono_literals;

namespace {

// [place]
/// Returns false if three other exports run.
bool try_export(kunci::LockOperations& locks, const std::function<void()>& work) {
    return locks.try_with_lock("exports", {.ttl = 10s, .limit = 3}, work);
}
// [/place]

}  // namespace

int main(int argc, char** argv) {
    kunci::RedisLock locks{argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0"};
    int running = 0;
    // The next request comes while this export runs.
    const std::function<void()> work = [&] {
        std::printf("export %d runs\n", ++running);
        if (running < 5 && !try_export(locks, work)) std::puts("the next one must try again later");
    };
    return try_export(locks, work) && running == 3 ? 0 : 1;
}
