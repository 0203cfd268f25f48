// Readers, semaphores and `lock_delay`, and what `holders()` tells of them.
#include "ab1d898_common.hpp"

#include <cassert>
#include <chrono>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <system_error>
#include <thread>

namespace ab1d898 {

void readers_keep_a_writer_waiting(Redis& redis) {
    kunci::RedisLock locks{redis.connect(), {.operation_timeout = patience, .label = "web-1"}};
    const kunci::LockOptions reader{.ttl = 1h, .fencing = true, .shared = true};
    kunci::LockGuard first = locks.lock("a", reader);
    kunci::LockToken second = locks.acquire("a", reader);
    assert(first.fencing_token() == second.fencing_token() && locks.refresh(second, 2h));
    assert(!locks.try_lock("a", {.ttl = 1h}));

    const kunci::LockHolders holders = locks.holders("a");
    assert(holders.locked && holders.shared && !holders.limit && holders.count == 2U);
    assert(holders.list.at(0).label == "web-1" && holders.list.at(0).time_left <= 1h);
    assert(holders.list.at(1).time_left > 1h);

    kunci::FencingToken of_writer;
    std::jthread writer{[&] {
        of_writer =
            redis.client().lock("a", {.ttl = 1h, .wait_timeout = patience, .fencing = true}).fencing_token();
    }};
    await([&] { return locks.holders("a").waiters == 1U; });
    const kunci::FencingToken of_readers = first.fencing_token();
    assert(first.release() && locks.release(second));
    writer.join();
    assert(of_writer > of_readers);

    std::error_code error;
    const std::optional<kunci::LockHolders> nobody = locks.holders("a", error);
    assert(!error && !nobody->locked && nobody->list.empty());
}

void the_lowest_limit_counts(kunci::LockOperations& locks) {
    const kunci::LockGuard generous = locks.lock("b", {.ttl = 1h, .limit = 3});
    kunci::LockGuard strict = locks.lock("b", {.ttl = 1h, .limit = 2});
    assert(locks.holders("b").limit == 2 && !locks.try_lock("b", {.ttl = 1h, .limit = 3}));
    assert(strict.release());
    assert(locks.holders("b").limit == 3 && locks.try_lock("b", {.ttl = 1h, .limit = 3}));
}

void a_mutex_is_shared(kunci::LockOperations& locks) {
    kunci::DistributedMutex mine{locks, "c", {.ttl = 1h}};
    kunci::DistributedMutex theirs{locks, "c", {.ttl = 1h}};
    {
        const std::shared_lock reading{mine};
        const std::shared_lock reading_too{theirs, patience};
        assert(reading_too.owns_lock() && mine.held() && theirs.held());
    }
    const std::unique_lock writing{mine};
    assert(!theirs.try_lock_shared() && !theirs.try_lock_shared_until(std::chrono::steady_clock::now()));
}

void a_delay_outlasts_the_lease_but_not_a_release(kunci::LockOperations& locks) {
    kunci::LockGuard guard = locks.lock("d", {.ttl = 1h, .lock_delay = 2h});
    assert(guard.remaining() <= 1h && locks.holders("d").list.at(0).time_left > 2h);
    assert(guard.release() && !locks.holders("d").locked);
}

}  // namespace ab1d898

int main(int argc, char** argv) {
    assert(argc == 2);
    ab1d898::Redis redis{argv[1]};
    ab1d898::readers_keep_a_writer_waiting(redis);
    kunci::RedisLock locks = redis.client();
    ab1d898::the_lowest_limit_counts(locks);
    ab1d898::a_mutex_is_shared(locks);
    ab1d898::a_delay_outlasts_the_lease_but_not_a_release(locks);
    return 0;
}
