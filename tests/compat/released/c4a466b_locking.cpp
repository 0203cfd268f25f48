// A lock has a label of its own, work that waits for its own lock gets an error, and an evicting server is reported.
#include "c4a466b_common.hpp"

#include <atomic>
#include <cassert>
#include <stdexcept>
#include <string>
#include <system_error>

namespace c4a466b {

static_assert(kunci::HeartbeatConnection<kunci::HiredisConnection>);

void the_label_of_a_lock_replaces_that_of_its_client(Redis& redis) {
    kunci::RedisLock locks{redis.connect(), {.operation_timeout = patience, .label = "web-1"}};
    const auto label_on = [&](const char* key) { return locks.holders(key).list.at(0).label; };
    const std::string user = "ann";
    const kunci::LockToken edit = locks.acquire("a", {.ttl = 1h, .label = "edited by " + user});
    assert(label_on("a") == "edited by ann" && kunci::label_of(edit.token()) == "edited by ann");
    const kunci::LockGuard plain = locks.lock("b", {.ttl = 1h});
    assert(label_on("b") == "web-1");

    const std::string longest(200, 'x');
    const kunci::MultiLockGuard both = locks.lock_all({"c", "d"}, {.ttl = 1h, .label = longest});
    assert(label_on("c") == longest && label_on("d") == longest);
}

void work_that_waits_for_its_own_lock_fails(Redis& redis) {
    kunci::RedisLock locks = redis.client();
    const std::error_code nested = locks.with_lock("e", {.ttl = 1h}, [&] {
        assert(!locks.try_lock("e", {.ttl = 1h}));  // a try is only refused
        std::error_code error;
        assert(!locks.try_lock("e", {.ttl = 1h, .wait_timeout = kunci::TimeSpan::max()}, error));
        return error;
    });
    assert(nested == kunci::Errc::would_deadlock && !redis.has("lock:e"));
}

void one_server_is_one_shard(Redis& redis) {
    const kunci::HiredisConnection connection = redis.connect();
    assert(connection.shards() == 1 && connection.shard_of("lock:a") == 0 &&
           connection.failover_delay() == 0s);
}

void a_negative_retention_is_refused(Redis& redis) {
    assert(throws<std::invalid_argument>([&] {
        return kunci::RedisLock{redis.connect(), {.fencing_retention = -1s}};
    }));
}

void an_evicting_server_is_reported(Redis& redis) {
    struct : kunci::Observer {
        void on_event(const kunci::Event& event) noexcept override {
            if (event.kind != kunci::Event::Kind::unsafe_setting) return;
            assert(!event.server.empty() && !event.detail.empty() && event.key.empty());
            is_warned = true;
        }
        std::atomic<bool> is_warned = false;
    } observer;
    redis.ask("CONFIG", {"SET", "maxmemory", "1gb"});
    redis.ask("CONFIG", {"SET", "maxmemory-policy", "allkeys-lru"});
    // The warning needs a refresh, so the ttl is short. A client that gets no answer in time does not ask again.
    await([&] {
        kunci::RedisLock locks{redis.connect(), {.operation_timeout = patience, .observer = &observer}};
        std::error_code error;
        const auto guard = locks.try_lock("f", {.ttl = 2s, .max_hold = 2s}, error);
        await([&] { return observer.is_warned || !guard || !guard->held(); });
        return observer.is_warned.load();
    });
}

}  // namespace c4a466b

int main(int argc, char** argv) {
    assert(argc == 2);
    c4a466b::Redis redis{argv[1]};
    c4a466b::the_label_of_a_lock_replaces_that_of_its_client(redis);
    c4a466b::work_that_waits_for_its_own_lock_fails(redis);
    c4a466b::one_server_is_one_shard(redis);
    c4a466b::a_negative_retention_is_refused(redis);
    c4a466b::an_evicting_server_is_reported(redis);
    return 0;
}
