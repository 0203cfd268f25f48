// The tree writes what this release adds to Redis: the label of one lock, a waiter's name that does not depend on that
// label, the expiry of a fencing counter, and the value of a broken lock. Plain commands play the release.
#include <kunci/admin.hpp>

#include "c4a466b_common.hpp"

#include <cassert>
#include <cstdint>
#include <string>
#include <thread>

namespace c4a466b {

const std::string old_token = "00112233445566778899aabbccddeeff/web-2";

/// `kind` is what a token for `options` has between its digits and its label.
void the_name_of_a_waiter_leaves_out_its_label(Redis& redis, const std::string& name,
                                               kunci::LockOptions options, const std::string& kind) {
    // It is one script, because the entry could expire between two commands.
    constexpr const char* reserve_for_first_waiter = R"lua(
        local lock, mark, order, alive = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
        local waiter = redis.call('zrange', order, 0, 0)[1]
        if not waiter then return false end
        redis.call('set', lock, waiter, 'ex', 3600)
        redis.call('del', mark, order, alive)
        redis.call('publish', 'kunci:' .. waiter:sub(1, 16), 'turn ' .. waiter .. ' ' .. lock)
        return waiter)lua";
    const std::string key = "lock:" + name;
    redis.ask("SET", {key, old_token, "EX", "3600"});
    options.ttl = 1h;
    options.wait_timeout = patience;
    options.label = "ann/draft";
    std::string token;
    std::jthread thread{[&] { token = redis.client().acquire(name, options).token(); }};
    std::string waiter;
    await([&] {
        const kunci::Reply served =
            redis.ask("EVAL", {reserve_for_first_waiter, "4", key, "waiters:{" + key + "}",
                               "waiters-order:{" + key + "}", "waiters-alive:{" + key + "}"});
        waiter = served.text();
        return !waiter.empty();
    });
    thread.join();  // the reservation outlasts the wait, so the waiter has to claim it

    const std::string without_label = token.substr(0, 32) + kind;
    assert(token == without_label + "/ann/draft");
    const std::string digest =
        redis.ask("EVAL", {"return redis.sha1hex(ARGV[1])", "0", without_label}).text();
    assert(waiter.substr(16) == digest.substr(0, 16) + kind + "/next waiter");
}

void a_label_is_stored_after_the_token(Redis& redis) {
    kunci::RedisLock locks{redis.connect(), {.operation_timeout = patience, .label = "web-1"}};
    const kunci::LockGuard writer = locks.lock("d", {.ttl = 1h, .label = "ann"});
    assert(redis.get("lock:d").substr(32) == "/ann");
    const kunci::LockGuard reader = locks.lock("e", {.ttl = 1h, .shared = true, .label = "bob"});
    assert(redis.ask("ZRANGE", {"lock:e", "-1", "-1"}).elements().at(0).text().substr(32) == "*/bob");
}

void a_counter_outlives_its_lock_by_the_retention(Redis& redis) {
    kunci::RedisLock locks{redis.connect(), {.operation_timeout = patience, .fencing_retention = 5h}};
    const kunci::LockGuard guard = locks.lock("f", {.ttl = 1h, .fencing = true});
    const std::int64_t seconds_left = redis.ask("TTL", {"fence:{lock:f}"}).integer();
    assert(5 * 3600 < seconds_left && seconds_left < 7 * 3600);
}

void a_broken_lock_is_released_before_it_is_free(Redis& redis, const std::string& url) {
    const kunci::LockAdmin admin{url, {.operation_timeout = patience}};
    std::string value;
    await([&] {  // on a slow machine, the key may expire before it is read
        redis.ask("SET", {"lock:g", old_token, "EX", "3600"});
        const std::jthread breaker{[&] { assert(admin.break_lock("g")); }};
        await([&] {
            value = redis.get("lock:g");
            return value != old_token;
        });
        return !value.empty();
    });
    assert(value == "released" && !redis.has("lock:g"));
}

}  // namespace c4a466b

int main(int argc, char** argv) {
    assert(argc == 2);
    c4a466b::Redis redis{argv[1]};
    c4a466b::the_name_of_a_waiter_leaves_out_its_label(redis, "a", {}, "");
    c4a466b::the_name_of_a_waiter_leaves_out_its_label(redis, "b", {.fencing = true}, "");
    c4a466b::the_name_of_a_waiter_leaves_out_its_label(redis, "c", {.limit = 2}, "*2");
    c4a466b::a_label_is_stored_after_the_token(redis);
    c4a466b::a_counter_outlives_its_lock_by_the_retention(redis);
    c4a466b::a_broken_lock_is_released_before_it_is_free(redis, argv[1]);
    return 0;
}
