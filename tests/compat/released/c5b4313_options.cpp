// The members that this release adds keep their order and their defaults. Its URLs keep their meaning.
#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/async_lock_options.hpp>
#include <kunci/client_options.hpp>
#include <kunci/connection/async_connection.hpp>
#include <kunci/observer.hpp>

#include <cassert>
#include <chrono>
#include <vector>

using namespace std::chrono_literals;

namespace c5b4313 {

void check_lock_defaults(const auto& options) {
    assert(options.ttl.value() == 30s && options.wait_timeout.value() == 0s);
    assert(options.retry_interval.value() == 50ms && options.auto_refresh && !options.fencing);
    assert(!options.max_hold && options.hold_at_least.value() == 0s);
}

void check_async_lock_options() {
    constexpr kunci::AsyncLockOptions options{1s, 2s, 3s, false, true, 4s, 5s};
    static_assert(options.ttl.value() == 1s && options.wait_timeout.value() == 2s);
    static_assert(options.retry_interval.value() == 3s && !options.auto_refresh && options.fencing);
    static_assert(options.max_hold && options.max_hold->value() == 4s && options.hold_at_least.value() == 5s);
}

void check_client_options() {
    const kunci::ClientOptions defaults;
    assert(defaults.hand_off && defaults.drift_factor == 0.01 && defaults.operation_timeout.value() == 1s);
    const kunci::ClientOptions options{"app:", 0.25, 2s, "worker-7", nullptr, false};
    assert(!options.hand_off);
}

void check_hiredis_options() {
    const kunci::HiredisOptions defaults;
    assert(defaults.tls_verify && !defaults.tls_dangerously_accept_anybody);
    assert(defaults.min_uptime.value() == 0s && defaults.max_connection_age.value() == 0s);
    assert(!defaults.credentials && defaults.acknowledged_by == 0);
    assert(defaults.sentinel_user.empty() && defaults.sentinel_password.empty());

    const auto login = [] { return kunci::RedisCredentials{"app", "secret"}; };
    const kunci::HiredisOptions options{"",   "", "",    "", "",        false,  0s, false,
                                        true, 1s, login, 2s, "watcher", "word", 3};
    assert(!options.tls_verify && options.tls_dangerously_accept_anybody && options.min_uptime.value() == 1s);
    assert(options.credentials().user == "app" && options.credentials().password == "secret");
    assert(options.max_connection_age.value() == 2s && options.acknowledged_by == 3);
    assert(options.sentinel_user == "watcher" && options.sentinel_password == "word");
}

void check_event() {
    const kunci::Event event{
        kunci::Event::Kind::server_missed, "lock:a", 7, 1s, 2s, 3s, {}, "words", "a:1/0"};
    assert(event.detail == "words" && event.server == "a:1/0");
}

void check_descriptor(bool wants_input, bool wants_room, bool has_input) {
    const kunci::Descriptor descriptor{7, 3, wants_input, wants_room, has_input, false};
    assert(descriptor.id == 7 && descriptor.fd == 3);
    assert(descriptor.wants_input == wants_input && descriptor.wants_room == wants_room);
    assert(descriptor.has_input == has_input && !descriptor.has_room);
}

void check_urls() {
    using Hosts = std::vector<kunci::HostAndPort>;
    const kunci::RedisUrl sentinel =
        kunci::parse_redis_url("rediss+sentinel://app:secret@a,b:5000/mymaster/2");
    assert(sentinel.is_sentinel() && !sentinel.is_cluster() && sentinel.tls);
    assert((sentinel.hosts == Hosts{{"a", 26379}, {"b", 5000}}));
    assert(sentinel.master_name == "mymaster" && sentinel.database == 2);
    assert(sentinel.user == "app" && sentinel.password == "secret");

    const kunci::RedisUrl cluster = kunci::parse_redis_url("redis+cluster://a,[::1]:7000");
    assert(cluster.is_cluster() && !cluster.is_sentinel() && !cluster.tls);
    assert((cluster.hosts == Hosts{{.host = "a", .port = 6379}, {.host = "::1", .port = 7000}}));
    assert(cluster.hosts.back().text() == "[::1]:7000");

    assert(!kunci::parse_redis_url("valkey://a").tls && kunci::parse_redis_url("valkeys+cluster://a").tls);
}

}  // namespace c5b4313

int main() {
    c5b4313::check_lock_defaults(kunci::LockOptions{});
    c5b4313::check_lock_defaults(kunci::AsyncLockOptions{});
    c5b4313::check_async_lock_options();
    c5b4313::check_client_options();
    c5b4313::check_hiredis_options();
    c5b4313::check_event();
    c5b4313::check_descriptor(true, false, false);
    c5b4313::check_descriptor(false, true, false);
    c5b4313::check_descriptor(false, false, true);
    c5b4313::check_urls();
    return 0;
}
