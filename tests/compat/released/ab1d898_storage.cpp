// The tree reads the groups and queues of this release, and writes what this release can read. Plain commands play the
// release.
#include "ab1d898_common.hpp"

#include <cassert>
#include <cstdint>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>

namespace ab1d898 {

constexpr std::int64_t an_hour_in_ms = 3'600'000;
constexpr std::int64_t below_limits = std::int64_t{1} << 31;
constexpr std::int64_t below_starts = std::int64_t{1} << 43;
const std::string old_digits = "00112233445566778899aabbccddeeff";
const std::string old_waiter = "0123456789abcdefbbbbbbbbbbbbbbbb*/next waiter";

std::int64_t server_ms(Redis& redis) {
    const kunci::Reply time = redis.ask("TIME", {});
    return std::stoll(time.elements().at(0).text()) * 1000 + std::stoll(time.elements().at(1).text()) / 1000;
}

std::int64_t score(Redis& redis, const std::string& key, const std::string& member) {
    return std::stoll(redis.ask("ZSCORE", {key, member}).text());
}

std::string digest_of(Redis& redis, const std::string& token) {
    return redis.ask("EVAL", {"return redis.sha1hex(ARGV[1])", "0", token}).text().substr(0, 16);
}

/// A `limit` of 0 means none.
void put_member(Redis& redis, const std::string& key, const std::string& member, std::int64_t limit,
                std::int64_t ms_left = an_hour_in_ms) {
    const std::int64_t now = server_ms(redis);
    redis.ask("ZADD",
              {key, std::to_string(now + ms_left), member, std::to_string(now - below_starts), "@" + member});
    if (limit > 0) redis.ask("ZADD", {key, std::to_string(limit - below_limits), "#" + member});
    redis.ask("PEXPIRE", {key, std::to_string(an_hour_in_ms)});
}

void a_group_is_written_as_the_release_reads_it(Redis& redis) {
    kunci::RedisLock locks{redis.connect(), {.operation_timeout = patience, .label = "web-1"}};
    const std::int64_t before = server_ms(redis);
    kunci::LockToken tenure = locks.acquire(
        "a", {.ttl = 1h, .fencing = true, .hold_at_least = 30min, .limit = 3, .lock_delay = 1h});
    const std::int64_t after = server_ms(redis);
    const std::string token{tenure.token()};
    assert(token.find_first_not_of("0123456789abcdef") == 32 && token.substr(32) == "*3/web-1");

    const std::int64_t end = score(redis, "lock:a", token);
    assert(before + 2 * an_hour_in_ms <= end && end <= after + 2 * an_hour_in_ms + 1);
    const std::int64_t start = score(redis, "lock:a", "@" + token) + below_starts;
    assert(before <= start && start <= after);
    assert(score(redis, "lock:a", "#" + token) + below_limits == 3);
    const std::string number = std::to_string(tenure.fencing_token().value());
    assert(score(redis, "lock:a", number) == 0 && redis.get("fence:{lock:a}") == number);
    assert(redis.ask("ZCARD", {"lock:a"}).integer() == 4);
    assert(redis.ask("PTTL", {"lock:a"}).integer() > an_hour_in_ms);

    assert(locks.release(tenure));
    assert(redis.ask("ZSCORE", {"lock:a", token}) == kunci::Reply::nil());
    const std::int64_t kept_until = score(redis, "lock:a", digest_of(redis, token) + "*3/released");
    assert(after < kept_until && kept_until < before + an_hour_in_ms);
}

void an_old_group_is_joined(Redis& redis) {
    const std::string reader = old_digits + "*/web-2";
    put_member(redis, "lock:b", reader, 0);
    redis.ask("ZADD", {"lock:b", "0", "1700000000000000"});
    kunci::RedisLock locks = redis.client();
    assert(!locks.try_lock("b", {.ttl = 1h}) && locks.holders("b").list.at(0).label == "web-2");
    {
        const kunci::LockGuard guard = locks.lock("b", {.ttl = 1h, .fencing = true, .shared = true});
        assert(guard.fencing_token().value() == 1700000000000000 && guard.token().token().substr(32) == "*");
    }
    const kunci::LockToken passed_on{"lock:b", reader};
    assert(locks.refresh(passed_on, 2h) && score(redis, "lock:b", reader) > server_ms(redis) + an_hour_in_ms);
    assert(locks.release(passed_on) && !redis.has("lock:b"));
}

void each_old_member_counts_until_its_end(Redis& redis) {
    put_member(redis, "lock:c", old_digits + "*3", 3);
    put_member(redis, "lock:c", "aaaaaaaaaaaaaaaa*3/next waiter", 3);
    put_member(redis, "lock:c", "bbbbbbbbbbbbbbbb*3/released", 3);
    kunci::RedisLock locks = redis.client();
    const kunci::LockHolders holders = locks.holders("c");
    assert(holders.limit == 3 && holders.count == 1U && holders.reserved == 1U && holders.kept == 1U);
    assert(!locks.try_lock("c", {.ttl = 1h, .shared = true}));
    put_member(redis, "lock:c", "bbbbbbbbbbbbbbbb*3/released", 3, -1000);
    assert(locks.try_lock("c", {.ttl = 1h, .shared = true}));
}

void a_writer_lets_an_old_reader_in(Redis& redis) {
    kunci::HiredisConnection connection = redis.connect();
    kunci::HiredisConnection::Subscription old_client{connection};
    assert(old_client.subscribe("kunci:0123456789abcdef", far_deadline()));
    kunci::RedisLock locks = redis.client();
    kunci::LockGuard writer = locks.lock("d", {.ttl = 1h});

    const std::string entry = std::to_string(server_ms(redis) + an_hour_in_ms) + "000 3000000 tells";
    redis.ask("HSET", {"waiters-alive:{lock:d}", old_waiter, entry});
    redis.ask("ZADD", {"waiters-order:{lock:d}", "1700000000000001", old_waiter});
    redis.ask("SET", {"waiters:{lock:d}", "1"});
    for (const char* key : {"waiters:{lock:d}", "waiters-order:{lock:d}", "waiters-alive:{lock:d}"})
        redis.ask("EXPIRE", {key, "3600"});
    assert(writer.release());

    assert(old_client.next(far_deadline()).value().reply().text() == "turn " + old_waiter + " lock:d");
    assert(redis.get("lock:d") == old_waiter);
    assert(redis.ask("HGET", {"waiters-alive:{lock:d}", "teller"}).text() == old_waiter);
    assert(redis.ask("HGET", {"waiters-alive:{lock:d}", "gap"}).text().starts_with("due "));

    // The next reader turns that reservation into a member of a group.
    const kunci::LockGuard reader = locks.lock("d", {.ttl = 1h, .wait_timeout = patience, .shared = true});
    assert(score(redis, "lock:d", old_waiter.substr(16)) > server_ms(redis));
}

void a_waiter_shows_its_kind(Redis& redis) {
    redis.ask("SET", {"lock:e", old_digits, "EX", "3600"});
    const std::jthread thread{[&](const std::stop_token& stop) {
        std::error_code error;
        assert(!redis.client().try_lock("e", {.ttl = 1h, .wait_timeout = 1h, .cancel = stop, .limit = 2},
                                        error));
    }};
    constexpr const char* find_entry = R"lua(
        local name = redis.call('zrange', KEYS[1], 0, 0)[1] or ''
        local kind = (redis.call('hget', KEYS[2], name) or ''):match('^%d+ %d+ (%a+)$')
        return (kind == 'listens' or kind == 'tells') and name)lua";
    std::string name;
    await([&] {
        name =
            redis.ask("EVAL", {find_entry, "2", "waiters-order:{lock:e}", "waiters-alive:{lock:e}"}).text();
        return !name.empty();
    });
    assert(name.find_first_not_of("0123456789abcdef") == 32 && name.substr(32) == "*2/next waiter");
}

}  // namespace ab1d898

int main(int argc, char** argv) {
    assert(argc == 2);
    ab1d898::Redis redis{argv[1]};
    ab1d898::a_group_is_written_as_the_release_reads_it(redis);
    ab1d898::an_old_group_is_joined(redis);
    ab1d898::each_old_member_counts_until_its_end(redis);
    ab1d898::a_writer_lets_an_old_reader_in(redis);
    ab1d898::a_waiter_shows_its_kind(redis);
    return 0;
}
