// Lock clients use hiredis if they get URLs in place of connections.
#include "9e9e210_common.hpp"

#include <cassert>
#include <concepts>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace v9e9e210 {

using Urls = std::vector<std::string>;
using Quorum = kunci::Redlock<kunci::HiredisConnection>;

static_assert(std::same_as<decltype(kunci::DistributedLock{"redis://a"}), kunci::RedisLock>);
static_assert(std::same_as<decltype(kunci::Redlock{{"redis://a", "redis://b", "redis://c"}}), Quorum>);
static_assert(std::same_as<decltype(kunci::Redlock{Urls{}}), Quorum>);
static_assert(std::same_as<decltype(kunci::Redlock{Urls{}, {.key_prefix = "app:"}}), Quorum>);
static_assert(std::same_as<decltype(kunci::Redlock{Urls{}, {.min_uptime = 30s}}), Quorum>);
static_assert(
    std::same_as<decltype(kunci::Redlock{Urls{}, {.min_uptime = 30s}, {.label = "web-1"}}), Quorum>);
static_assert(
    std::same_as<decltype(kunci::make_lock_client("redis://a")), std::unique_ptr<kunci::LockOperations>>);

bool takes_key(Redis& redis, kunci::LockOperations& locks, std::string_view key) {
    return locks.with_lock("a", {.ttl = 1h}, [&] { return redis.has(key); });
}

void a_client_deduces_its_connection(Redis& redis, const std::string& url) {
    kunci::DistributedLock plain{url, {.key_prefix = "one:", .operation_timeout = patience}};
    assert(takes_key(redis, plain, "one:a"));
    kunci::DistributedLock with_both{
        url, {.acknowledged_by = 0}, {.key_prefix = "two:", .operation_timeout = patience}};
    assert(takes_key(redis, with_both, "two:a"));
    static_assert(std::same_as<decltype(kunci::DistributedLock{url, {.min_uptime = 30s}}), kunci::RedisLock>);
}

void a_client_is_made_from_a_configuration(Redis& redis, const std::string& url) {
    const kunci::ClientOptions options{.key_prefix = "app:", .operation_timeout = patience};
    assert(takes_key(redis, *kunci::make_lock_client(url, options), "app:a"));
    assert(takes_key(redis, *kunci::make_lock_client(url.c_str(), options), "app:a"));
    assert(takes_key(redis, *kunci::make_lock_client(Urls{url}, options), "app:a"));
    assert(takes_key(redis, *kunci::make_lock_client({url}, options), "app:a"));
    assert(takes_key(redis,
                     *kunci::make_lock_client("# the server\n" + url + '\n', {.operation_timeout = patience}),
                     "lock:a"));
    assert(takes_key(redis, *kunci::make_lock_client(url, {.acknowledged_by = 0}, options), "app:a"));
    assert(kunci::make_lock_client(url, {.min_uptime = 30s}) != nullptr);

    assert(throws<std::invalid_argument>([] { return kunci::make_lock_client(""); }));
    // Several URLs make a Redlock, which needs different servers.
    assert(throws<std::invalid_argument>([&] { return kunci::make_lock_client({url, url, url}); }));
}

}  // namespace v9e9e210

int main(int argc, char** argv) {
    assert(argc == 2);
    v9e9e210::Redis redis{argv[1]};
    v9e9e210::a_client_deduces_its_connection(redis, argv[1]);
    v9e9e210::a_client_is_made_from_a_configuration(redis, argv[1]);
    return 0;
}
