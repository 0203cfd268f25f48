// A semaphore: at most three exports run at once, on however many machines.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <cstdio>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

int main(int argc, char** argv) {
    kunci::RedisLock locks{argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0"};
    std::vector<kunci::LockGuard> running;
    for (int request = 1; request <= 5; ++request) {
        // [place]
        auto place = locks.try_lock("exports", {.ttl = 10s, .limit = 3});  // empty if three others run
        // [/place]
        std::printf("export %d: %s\n", request, place ? "runs" : "try again later");
        if (place) running.push_back(std::move(*place));
    }
    return running.size() == 3 ? 0 : 1;
}
