// Several keys under one guard, from a client that a configuration asks for.
#include "ab1d898_common.hpp"

#include <cassert>
#include <memory>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

namespace ab1d898 {

void one_guard_holds_all(kunci::LockOperations& locks, Redis& redis) {
    kunci::MultiLockGuard taken = locks.lock_all({"b", "a", "b"}, {.ttl = 1h, .fencing = true});
    kunci::MultiLockGuard both = std::move(taken);
    assert(both.held() && both.remaining() > 0s && both.valid_until() > locks.now());
    assert(redis.get("fence:{lock:a}") == std::to_string(both.fencing_token("a").value()));
    assert(redis.ask("EXISTS", {"lock:a", "lock:b"}).integer() == 2);
    assert(both.release() && !both.held() && !both.stop_token().stop_requested());
    assert(redis.ask("EXISTS", {"lock:a", "lock:b"}).integer() == 0);
}

void one_busy_key_leaves_all_free(kunci::LockOperations& locks, Redis& redis) {
    redis.ask("SET", {"lock:d", "another holder"});
    assert(!locks.try_lock_all({"c", "d"}, {.ttl = 1h}));
    std::error_code error;
    assert(!locks.lock_all({"c", "d"}, {.ttl = 1h}, error) && error == kunci::Errc::lock_held);
    assert(!locks.try_lock_all({"c", "d"}, {.ttl = 1h}, error) && !error);
    try {
        static_cast<void>(locks.lock_all({"c", "d"}, {.ttl = 1h}));
        assert(false);
    } catch (const kunci::LockAcquisitionFailed& refusal) {
        assert(refusal.errc() == kunci::Errc::lock_held);
    }
    assert(!redis.has("lock:c"));
}

// Processes of two versions would deadlock if their orders differed.
void keys_are_taken_in_the_order_of_their_bytes(kunci::LockOperations& locks, Redis& redis) {
    kunci::LockGuard middle = locks.lock("e", {.ttl = 1h});
    const std::jthread thread{[&] {
        assert(redis.client().lock_all({"\xc3\xa9", "e", "Z"}, {.ttl = 1h, .wait_timeout = patience}).held());
    }};
    await([&] { return redis.has("waiters:{lock:e}"); });
    assert(redis.has("lock:Z") && !redis.has("lock:\xc3\xa9"));
    assert(middle.release());
}

void the_release_tells_of_a_lost_key(kunci::LockOperations& locks, Redis& redis) {
    kunci::MultiLockGuard both = locks.lock_all({"f", "g"}, {.ttl = 1h});
    redis.ask("DEL", {"lock:g"});
    std::error_code error;
    assert(!both.release(error) && !error && !redis.has("lock:f"));
}

}  // namespace ab1d898

int main(int argc, char** argv) {
    assert(argc == 2);
    ab1d898::Redis redis{argv[1]};
    const std::unique_ptr<kunci::LockOperations> locks = kunci::make_lock_client(
        kunci::hiredis_connections(argv[1]), {.operation_timeout = ab1d898::patience});
    ab1d898::one_guard_holds_all(*locks, redis);
    ab1d898::one_busy_key_leaves_all_free(*locks, redis);
    ab1d898::keys_are_taken_in_the_order_of_their_bytes(*locks, redis);
    ab1d898::the_release_tells_of_a_lost_key(*locks, redis);
    return 0;
}
