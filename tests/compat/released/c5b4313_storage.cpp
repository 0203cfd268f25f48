// The tree reads the keys and messages of this release, and writes what this release can read. Plain commands play the release.
#include "c5b4313_common.hpp"

#include <cassert>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>

namespace c5b4313 {

constexpr std::string_view old_channel = "kunci:0123456789abcdef";
// The names sort the other way round, so only the tickets give their order.
constexpr std::string_view first_name = "0123456789abcdefbbbbbbbbbbbbbbbb/next waiter";
constexpr std::string_view second_name = "0123456789abcdefaaaaaaaaaaaaaaaa/next waiter";

void queue_up(Redis& redis, const std::string& key, std::string_view name, std::string_view ticket) {
    const auto in_an_hour = std::stoll(redis.ask("TIME", {}).elements().at(0).text()) + 3600;
    redis.ask("HSET", {"waiters-alive:{" + key + "}", name, std::to_string(in_an_hour) + "000000 1000"});
    redis.ask("ZADD", {"waiters-order:{" + key + "}", ticket, name});
    redis.ask("SET", {"waiters:{" + key + "}", "1"});
    for (const char* prefix : {"waiters:{", "waiters-order:{", "waiters-alive:{"})
        redis.ask("EXPIRE", {prefix + key + "}", "3600"});
}

void await_message(kunci::HiredisConnection::Subscription& subscription, const std::string& text) {
    await([&] { return subscription.next(far_deadline()).value().reply().text() == text; });
}

void a_release_serves_an_old_waiter(Redis& redis, kunci::HiredisConnection::Subscription& old_client) {
    kunci::RedisLock locks = redis.client();
    std::string key;
    int round = 0;
    // A reservation may expire before it is read, so one round may not be enough.
    await([&] {
        const std::string name = "a" + std::to_string(++round);
        key = "lock:" + name;
        kunci::LockGuard guard = locks.lock(name, {.ttl = 1h, .wait_timeout = patience});
        queue_up(redis, key, first_name, "1700000000000001");
        queue_up(redis, key, second_name, "1700000000000002");
        assert(guard.release());
        const std::string reservation = redis.get(key);
        assert(reservation.empty() || reservation == first_name);
        return !reservation.empty();
    });
    const auto left = redis.ask("PTTL", {key}).integer();
    assert(left != -1 && left <= 1000);
    await_message(old_client, "turn 0123456789abcdefbbbbbbbbbbbbbbbb/next waiter " + key);
    await_message(old_client, "first 0123456789abcdefaaaaaaaaaaaaaaaa/next waiter " + key);
    assert(redis.ask("ZRANGE", {"waiters-order:{" + key + "}", "0", "0"}).elements().at(0).text() ==
           second_name);
    assert(redis.get("waiters:{" + key + "}") == "1");
}

void an_old_reservation_keeps_others_out(Redis& redis) {
    redis.ask("SET", {"lock:b", first_name, "EX", "3600"});
    assert(!redis.client().try_lock("b", {.ttl = 1h}));
    assert(!redis.client().try_lock("b", {.ttl = 1h, .fencing = true}));
    assert(redis.get("lock:b") == first_name);
}

// It reads an entry as the release does. It is one script, because the entry could expire between two commands.
constexpr std::string_view serve_first_waiter = R"lua(
local lock, mark, order, alive = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local first = redis.call('zrange', order, 0, 0, 'withscores')
local name, ticket = first[1], first[2]
local entry = name and redis.call('hget', alive, name)
if not entry or redis.call('get', mark) ~= '1' then return false end
for i = 2, 4 do assert(redis.call('pttl', KEYS[i]) ~= -1) end
local time = redis.call('time')
local now = time[1] * 1000000 + time[2]
assert(math.abs(ticket - now) < 3600000000)
local ends, ttl = entry:match('(%d+) (%d+)')
assert(tonumber(ttl) > 0)
if tonumber(ends) <= now then return false end
if redis.call('publish', 'kunci:' .. name:sub(1, 16), 'turn ' .. name .. ' ' .. lock) == 0 then return false end
redis.call('set', lock, name, 'ex', 3600)
redis.call('del', mark, order, alive)
return name
)lua";

void an_old_release_serves_a_waiter(Redis& redis, const std::string& name, const std::string& suffix,
                                    bool fencing) {
    const std::string key = "lock:" + name;
    redis.ask("SET", {key, "00112233445566778899aabbccddeeff", "EX", "3600"});
    kunci::RedisLock locks = redis.client();
    std::string token;
    std::jthread thread{[&] {
        token = locks.acquire(name, {.ttl = 1h, .wait_timeout = patience, .fencing = fencing}).token();
    }};
    std::string waiter;
    await([&] {
        const kunci::Reply served = redis.ask("EVAL", {serve_first_waiter, "4", key, "waiters:" + suffix,
                                                       "waiters-order:" + suffix, "waiters-alive:" + suffix});
        waiter = served.text();
        return !waiter.empty();
    });
    thread.join();  // the reservation outlasts the wait, so the waiter has to claim it
    assert(redis.get(key) == token);
    const std::string digest = redis.ask("EVAL", {"return redis.sha1hex(ARGV[1])", "0", token}).text();
    assert(waiter.find_first_not_of("0123456789abcdef") == 32);
    assert(waiter.substr(16) == digest.substr(0, 16) + "/next waiter");
}

void a_waiter_stands_behind_an_old_one(Redis& redis) {
    redis.ask("SET", {"lock:d", "00112233445566778899aabbccddeeff", "EX", "3600"});
    queue_up(redis, "lock:d", first_name, "1700000000000001");
    const std::jthread thread{[&](const std::stop_token& stop) {
        std::error_code error;
        assert(!redis.client().try_lock("d", {.ttl = 1h, .wait_timeout = 1h, .cancel = stop}, error));
    }};
    await([&] { return redis.ask("ZCARD", {"waiters-order:{lock:d}"}).integer() == 2; });
    assert(redis.ask("ZRANK", {"waiters-order:{lock:d}", first_name}) == kunci::Reply::integer(0));
}

void a_value_with_the_key_of_a_lock_stands_beside_it(Redis& redis) {
    using Store = kunci::FencedStore<kunci::HiredisConnection>;
    Store store{redis.connect(), patience};
    kunci::RedisLock locks = redis.client();
    const kunci::LockToken tenure =
        locks.acquire("e", {.ttl = 1h, .wait_timeout = patience, .fencing = true});
    store.set("lock:e", "12", tenure.fencing_token());
    assert(redis.get("fenced-value:{lock:e}") == "12" && redis.get("lock:e") == tenure.token());
    assert(redis.ask("TTL", {"fenced-value:{lock:e}"}).integer() == -1);
    assert(Store::spare_key_of("lock:e") == "fenced-value:{lock:e}");

    redis.ask("MSET", {"fenced-value:{lock:f}", "13", "fenced:{lock:f}", "41"});
    assert(store.get("lock:f", kunci::FencingToken{42}) == "13");
}

}  // namespace c5b4313

int main(int argc, char** argv) {
    assert(argc == 2);
    c5b4313::Redis redis{argv[1]};
    kunci::HiredisConnection connection = redis.connect();
    kunci::HiredisConnection::Subscription old_client{connection};
    assert(old_client.subscribe(c5b4313::old_channel, c5b4313::far_deadline()));
    c5b4313::a_release_serves_an_old_waiter(redis, old_client);
    c5b4313::an_old_reservation_keeps_others_out(redis);
    c5b4313::an_old_release_serves_a_waiter(redis, "c", "{lock:c}", false);
    c5b4313::an_old_release_serves_a_waiter(redis, "{a}b", ":lock:{a}b", true);
    c5b4313::an_old_release_serves_a_waiter(redis, "a}b", "{1977}lock:a}b", false);
    c5b4313::a_waiter_stands_behind_an_old_one(redis);
    c5b4313::a_value_with_the_key_of_a_lock_stands_beside_it(redis);
    return 0;
}
