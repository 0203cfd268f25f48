// A `RecursiveMutex` nests, a `BatchMutex` lets one thread in at a time, and an error-checking mutex tells of a deadlock.
#include <kunci/batch_mutex.hpp>
#include <kunci/recursive_mutex.hpp>

#include "4c91b89_common.hpp"

#include <atomic>
#include <cassert>
#include <chrono>
#include <mutex>
#include <stdexcept>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

namespace v4c91b89 {

void a_thread_locks_a_key_again(Redis& redis, kunci::LockOperations& locks) {
    kunci::RecursiveMutex outer{locks, "a", {.ttl = 1h, .fencing = true}};
    kunci::RecursiveMutex inner{locks, "a"};
    std::unique_lock outermost{outer};
    const std::string token = redis.get("lock:a");
    {
        const std::unique_lock nested{inner, 1s};
        assert(nested && inner.held() && !inner.stop_token().stop_requested());
        assert(inner.fencing_token().value() == outer.fencing_token().value());
    }
    assert(redis.get("lock:a") == token);
    std::jthread{[&] { assert(!inner.held() && !inner.try_lock()); }}.join();
    outermost.unlock();
    assert(!outer.held() && !redis.has("lock:a"));
}

void threads_enter_a_batch_alone(Redis& redis, kunci::LockOperations& locks) {
    kunci::BatchMutex mutex{locks, "b", {.ttl = 1h}, 20ms};
    std::atomic<int> inside = 0;
    std::vector<std::jthread> threads;
    for (int i = 0; i < 4; ++i) {
        threads.emplace_back([&] {
            for (int turn = 0; turn < 20; ++turn) {
                const std::lock_guard lock{mutex};
                assert(++inside == 1 && mutex.held() && redis.has("lock:b"));
                --inside;
            }
        });
    }
    threads.clear();
    assert(!mutex.held() && !redis.has("lock:b"));

    redis.ask("SET", {"lock:b", "another's", "EX", "3600"});
    assert(!mutex.try_lock() && !mutex.try_lock_for(10ms));
    assert(throws<std::invalid_argument>([&] { return kunci::BatchMutex{locks, "b", {.fencing = true}}; }));
}

void an_error_checking_mutex_refuses_its_holder(kunci::LockOperations& locks) {
    kunci::DistributedMutex mutex{locks, "c", {.ttl = 1h}, kunci::MutexType::error_checking};
    const std::lock_guard lock{mutex};
    std::error_code code;
    try {
        mutex.lock();
    } catch (const kunci::Error& error) {
        code = error.code();
    }
    assert(code == kunci::Errc::would_deadlock && mutex.held());
}

}  // namespace v4c91b89

int main(int argc, char** argv) {
    assert(argc == 2);
    v4c91b89::Redis redis{argv[1]};
    kunci::RedisLock locks = redis.client();
    v4c91b89::a_thread_locks_a_key_again(redis, locks);
    v4c91b89::threads_enter_a_batch_alone(redis, locks);
    v4c91b89::an_error_checking_mutex_refuses_its_holder(locks);
    return 0;
}
