// A lock that outlives a scope: one process acquires it, and another refreshes and releases it.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <cstdio>
#include <string>

using namespace std::chrono_literals;

namespace {

/// What travels to the worker, for example through a message queue.
struct Job {
    std::string lock_key;
    std::string token;
};

// [token]
Job start_export(kunci::LockOperations& locks) {
    const kunci::LockToken token = locks.acquire("export", {.ttl = 1min});  // nothing refreshes it
    return {std::string{token.key()}, std::string{token.token()}};
}

/// In another process. If a queue delivers the job twice, both workers have the token, and work at once.
bool finish_export(kunci::LockOperations& locks, const Job& job) {
    kunci::LockToken token{job.lock_key, job.token};
    if (!locks.refresh(token, 10min)) return false;  // the lock has expired meanwhile
    // ... the work, which must end before token.valid_until()
    return locks.release(token);
}
// [/token]

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    kunci::RedisLock web_server{url};
    kunci::RedisLock worker{url};
    const Job job = start_export(web_server);
    const bool finished = finish_export(worker, job);
    const bool finished_twice = finish_export(worker, job);
    std::printf("finished: %d, finished again: %d\n", finished, finished_twice);
    return finished && !finished_twice ? 0 : 1;
}
