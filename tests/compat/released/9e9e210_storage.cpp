// The tree reads and writes what this release adds to Redis: the sign in a token, the member `!writer` of a group, and
// in a queue the field `quiet` and the word `noted`. Plain commands play the release.
#include "9e9e210_common.hpp"

#include <cassert>
#include <cstdint>
#include <string>
#include <string_view>
#include <thread>

namespace v9e9e210 {

constexpr std::int64_t a_second_in_us = 1'000'000;
constexpr std::int64_t an_hour_in_us = 3600 * a_second_in_us;
const std::string signed_digits = "0011223344556677889900aabbcc0011";
const std::string knock_score = "-4294967296";
const kunci::LockOptions waiting_reader{.ttl = 1h, .wait_timeout = patience, .shared = true};

std::int64_t server_us(Redis& redis) {
    const kunci::Reply time = redis.ask("TIME", {});
    return std::stoll(time.elements().at(0).text()) * a_second_in_us +
           std::stoll(time.elements().at(1).text());
}

bool is_time(std::string_view text) {
    return text.size() == 16 && text.find_first_not_of("0123456789") == std::string_view::npos;
}

/// Whether `plan` is "due TIME noted".
bool is_noted_plan(std::string_view plan) {
    return plan.size() == 26 && plan.starts_with("due ") && is_time(plan.substr(4, 16)) &&
           plan.ends_with(" noted");
}

bool has_sign(std::string_view token) {
    return token.substr(0, 32).find_first_not_of("0123456789abcdef") == std::string_view::npos &&
           token.substr(0, 4) == token.substr(28, 4);
}

/// Makes a group whose only holder has been there for an hour, and has another left. A `limit` of 0 means none.
void put_group(Redis& redis, const std::string& key, const std::string& token, std::int64_t limit = 0) {
    const std::int64_t now = server_us(redis);
    const std::int64_t start = (now - an_hour_in_us) / 1000 - (std::int64_t{1} << 43);
    redis.ask("ZADD",
              {key, std::to_string((now + an_hour_in_us) / 1000), token, std::to_string(start), "@" + token});
    if (limit > 0) redis.ask("ZADD", {key, std::to_string(limit - (std::int64_t{1} << 31)), "#" + token});
    redis.ask("EXPIRE", {key, "3600"});
}

void put_plan(Redis& redis, const std::string& hash, std::int64_t gap_at, const std::string& quiet_from) {
    redis.ask("HSET", {hash, "gap", "due " + std::to_string(gap_at) + " noted", "quiet", quiet_from});
    redis.ask("EXPIRE", {hash, "3600"});
}

// A waiter of the release polls slowly behind a token with a sign, and relies on the message.
void a_guard_signs_its_token_and_tells_of_its_release(Redis& redis) {
    const std::string waiter = "0123456789abcdefbbbbbbbbbbbbbbbb/next waiter";
    kunci::HiredisConnection connection = redis.connect();
    kunci::HiredisConnection::Subscription old_client{connection};
    assert(old_client.subscribe("kunci:0123456789abcdef", far_deadline()));
    kunci::RedisLock locks{redis.connect(), {.operation_timeout = patience, .label = "web-1"}};
    kunci::LockGuard guard = locks.lock("a", {.ttl = 1h});
    assert(has_sign(redis.get("lock:a")) && redis.get("lock:a").substr(32) == "/web-1");

    const std::string entry = std::to_string(server_us(redis) + an_hour_in_us) + " 3000000 tells";
    redis.ask("HSET", {"waiters-alive:{lock:a}", waiter, entry});
    redis.ask("ZADD", {"waiters-order:{lock:a}", "1700000000000001", waiter});
    redis.ask("SET", {"waiters:{lock:a}", "1"});
    for (const char* key : {"waiters:{lock:a}", "waiters-order:{lock:a}", "waiters-alive:{lock:a}"})
        redis.ask("EXPIRE", {key, "3600"});
    assert(guard.release());
    assert(old_client.next(far_deadline()).value().reply().text() == "turn " + waiter + " lock:a");
    assert(redis.get("lock:a") == waiter);
    assert(is_noted_plan(redis.ask("HGET", {"waiters-alive:{lock:a}", "gap"}).text()));

    const kunci::LockGuard reader = locks.lock("b", {.ttl = 1h, .shared = true});
    const std::string member = redis.ask("ZRANGE", {"lock:b", "-1", "-1"}).elements().at(0).text();
    assert(has_sign(member) && member.substr(32) == "*/web-1");
}

void a_holder_that_may_send_no_message_has_no_sign(Redis& redis) {
    kunci::RedisLock locks = redis.client();
    kunci::RedisLock polling{redis.connect(), {.operation_timeout = patience, .hand_off = false}};
    // Random digits may look like a sign, so each kind has three chances.
    bool kept_has_sign = true;
    bool polling_has_sign = true;
    for (const std::string name : {"1", "2", "3"}) {
        const kunci::LockGuard kept = locks.lock("kept" + name, {.ttl = 1h, .hold_at_least = 30min});
        const kunci::LockGuard silent = polling.lock("polling" + name, {.ttl = 1h});
        kept_has_sign = kept_has_sign && has_sign(redis.get("lock:kept" + name));
        polling_has_sign = polling_has_sign && has_sign(redis.get("lock:polling" + name));
    }
    assert(!kept_has_sign && !polling_has_sign);
}

void a_signed_token_is_a_token(Redis& redis) {
    const std::string token = signed_digits + "/web-2";
    redis.ask("SET", {"lock:c", token, "EX", "3600"});
    kunci::RedisLock locks = redis.client();
    assert(!locks.try_lock("c", {.ttl = 1h}) && locks.holders("c").list.at(0).label == "web-2");
    const kunci::LockToken passed_on{"lock:c", token};
    assert(locks.refresh(passed_on, 2h) && locks.release(passed_on) && !redis.has("lock:c"));

    // If the message never comes, the waiter still gets the lock.
    redis.ask("SET", {"lock:c", token, "EX", "3600"});
    const std::jthread waiter{
        [&] { assert(locks.try_lock("c", {.ttl = 1h, .wait_timeout = 2 * patience})); }};
    await([&] { return redis.has("waiters:{lock:c}"); });
    redis.ask("DEL", {"lock:c"});
}

void a_refused_writer_knocks(Redis& redis) {
    put_group(redis, "lock:d", signed_digits + "*");
    kunci::RedisLock locks = redis.client();
    await([&] {
        assert(!locks.try_lock("d", {.ttl = 1h}));
        return redis.ask("ZSCORE", {"lock:d", "!writer"}).text() == knock_score;
    });
    assert(redis.ask("ZCARD", {"lock:d"}).integer() == 3 && redis.ask("TTL", {"lock:d"}).integer() > 0);
}

void a_knock_is_no_holder(Redis& redis) {
    const std::string token = signed_digits + "*2/web-2";
    put_group(redis, "lock:e", token, 2);
    const auto knock = [&] { redis.ask("ZADD", {"lock:e", knock_score, "!writer"}); };
    knock();
    kunci::RedisLock locks = redis.client();
    const kunci::LockHolders holders = locks.holders("e");
    assert(holders.shared && holders.limit == 2 && holders.count == 1U && holders.list.size() == 1);
    {
        const kunci::LockGuard second = locks.lock("e", {.ttl = 1h, .shared = true});
        knock();
        assert(!locks.try_lock("e", {.ttl = 1h, .shared = true}));  // the knock does not hide the limit
    }
    knock();
    assert(locks.release(kunci::LockToken{"lock:e", token}));
    assert(locks.try_lock("e", {.ttl = 1h}));
}

void a_knock_makes_gaps_wanted(Redis& redis) {
    put_group(redis, "lock:f", signed_digits + "*");
    kunci::RedisLock locks = redis.client();
    std::int64_t before = 0;
    std::string quiet_from;
    await([&] {  // on a slow machine, the hash may expire before it is read
        redis.ask("DEL", {"waiters-alive:{lock:f}"});
        redis.ask("ZADD", {"lock:f", knock_score, "!writer"});
        before = server_us(redis);
        const kunci::LockGuard reader = locks.lock("f", waiting_reader);
        quiet_from = redis.ask("HGET", {"waiters-alive:{lock:f}", "quiet"}).text();
        return !quiet_from.empty();
    });
    assert(is_time(quiet_from) && before < std::stoll(quiet_from) &&
           std::stoll(quiet_from) < before + an_hour_in_us);
}

// Without the word `noted`, the plan would be that of an older release, and gaps would be wanted.
void a_quiet_group_stays_quiet(Redis& redis) {
    put_group(redis, "lock:g", signed_digits + "*");
    kunci::RedisLock locks = redis.client();
    await([&] {  // on a slow machine, the rare gap may become due
        const std::int64_t past = server_us(redis) - a_second_in_us;
        put_plan(redis, "waiters-alive:{lock:g}", past, std::to_string(past));
        const kunci::LockGuard reader = locks.lock("g", waiting_reader);
        return redis.ask("HGET", {"waiters-alive:{lock:g}", "quiet"}).text() == std::to_string(past);
    });
    assert(is_noted_plan(redis.ask("HGET", {"waiters-alive:{lock:g}", "gap"}).text()));
}

void wanted_gaps_outlast_the_last_reader(Redis& redis) {
    kunci::RedisLock locks = redis.client();
    kunci::LockGuard reader = locks.lock("h", waiting_reader);
    const std::int64_t now = server_us(redis);
    const std::string quiet_from = std::to_string(now + an_hour_in_us);
    put_plan(redis, "waiters-alive:{lock:h}", now, quiet_from);
    assert(reader.release());
    assert(redis.ask("HGET", {"waiters-alive:{lock:h}", "quiet"}).text() == quiet_from);
    assert(redis.ask("TTL", {"waiters-alive:{lock:h}"}).integer() > 60);
}

}  // namespace v9e9e210

int main(int argc, char** argv) {
    assert(argc == 2);
    v9e9e210::Redis redis{argv[1]};
    v9e9e210::a_guard_signs_its_token_and_tells_of_its_release(redis);
    v9e9e210::a_holder_that_may_send_no_message_has_no_sign(redis);
    v9e9e210::a_signed_token_is_a_token(redis);
    v9e9e210::a_refused_writer_knocks(redis);
    v9e9e210::a_knock_is_no_holder(redis);
    v9e9e210::a_knock_makes_gaps_wanted(redis);
    v9e9e210::a_quiet_group_stays_quiet(redis);
    v9e9e210::wanted_gaps_outlast_the_last_reader(redis);
    return 0;
}
