// A `LockAdmin` selects many locks, and breaks them with the notice that the caller wants.
#include <kunci/admin.hpp>

#include "4c91b89_common.hpp"

#include <cassert>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <vector>

namespace v4c91b89 {

void the_locks_of_a_dead_host_are_freed(Redis& redis, const kunci::LockAdmin& admin) {
    kunci::RedisLock locks = redis.client();
    for (const char* key : {"job:1", "job:2"})
        static_cast<void>(locks.acquire(key, {.ttl = 1h, .label = "web-3:4711"}));
    kunci::LockToken alive = locks.acquire("job:3", {.ttl = 1h, .label = "web-30:4711"});
    redis.ask("SET", {"lock:job:foreign", "another's", "EX", "3600"});

    const kunci::SelectedLocks jobs = admin.select({.prefix = "job:"});
    assert(jobs.locks.size() == 3 && jobs.spared.at(0).key == "job:foreign");
    const kunci::SelectedLocks dead = admin.select({.label_prefix = "web-3:"});
    std::size_t done = 0;
    const std::vector<kunci::BreakReport> reports = admin.break_locks(
        dead.locks, {.notice = 0s, .on_progress = [&](const kunci::BreakProgress& now) { done = now.done; }});
    assert(done == 2 && reports.size() == 2 && reports[0].key == "job:1" && reports[1].is_broken());
    assert(!redis.has("lock:job:1") && !redis.has("lock:job:2") && locks.release(alive));
    assert(throws<std::invalid_argument>([&] { return admin.select({}); }));
}

void one_lock_is_broken_at_once(Redis& redis, const kunci::LockAdmin& admin) {
    kunci::RedisLock locks = redis.client();
    static_cast<void>(locks.acquire("a", {.ttl = 1h}));
    const std::string first = admin.status("a").tenure;
    const kunci::BreakResult result = admin.break_lock("a", {.notice = 0s});
    assert(result && !result.has_given_notice);
    static_cast<void>(locks.acquire("a", {.ttl = 1h}));
    assert(admin.break_lock("a", first, {.notice = 0s}).outcome ==
           kunci::BreakResult::Outcome::changed_hands);
}

}  // namespace v4c91b89

int main(int argc, char** argv) {
    assert(argc == 2);
    v4c91b89::Redis redis{argv[1]};
    const kunci::LockAdmin admin{argv[1], {.operation_timeout = v4c91b89::patience}};
    v4c91b89::the_locks_of_a_dead_host_are_freed(redis, admin);
    v4c91b89::one_lock_is_broken_at_once(redis, admin);
    return 0;
}
