// A program's own connection gets a heartbeat only if it allows that, and its `failover_delay` can cause a warning.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <atomic>
#include <cassert>
#include <chrono>
#include <cstddef>
#include <string_view>

using namespace std::chrono_literals;

namespace c4a466b {

struct PlainConnection {
    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        return inner.execute(command, deadline);
    }

    kunci::testing::InMemoryConnection inner;
};

struct WithHeartbeat : PlainConnection {
    static constexpr bool allows_heartbeat = true;

    std::size_t shard_of(std::string_view /*key*/) { return 0; }
    std::size_t shards() { return 1; }
};

struct WithSlowFailover : WithHeartbeat {
    using Calls = kunci::testing::ImmediateCalls<WithSlowFailover>;  // the release warns only with these

    kunci::Duration failover_delay() { return 1h; }
};

static_assert(!kunci::HeartbeatConnection<PlainConnection> && kunci::HeartbeatConnection<WithHeartbeat>);

template <typename Connection>
bool notices_a_flush_before_its_refresh(const kunci::ClientOptions& options) {
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    kunci::DistributedLock locks{Connection{PlainConnection{server.connect()}}, clock, options};
    const kunci::LockGuard guard = locks.lock("a", {.ttl = 30s});
    server.command({"FLUSHALL"});
    assert(clock.advance_in_steps(3s, 4min));
    return !guard.held();
}

void a_failover_that_outlasts_the_ttl_is_reported_once() {
    struct : kunci::Observer {
        void on_event(const kunci::Event& event) noexcept override {
            if (event.kind == kunci::Event::Kind::unsafe_setting) ++warnings;
        }
        std::atomic<int> warnings = 0;
    } observer;
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    {  // another thread may call the observer until the client ends
        kunci::DistributedLock locks{WithSlowFailover{{{server.connect()}}}, clock, {.observer = &observer}};
        kunci::LockGuard guard = locks.lock("a", {.ttl = 30s});
        assert(clock.advance_in_steps(30s, 4min));
        assert(guard.release());
    }
    assert(observer.warnings == 1);
}

}  // namespace c4a466b

int main() {
    assert(c4a466b::notices_a_flush_before_its_refresh<c4a466b::WithHeartbeat>({}));
    assert(!c4a466b::notices_a_flush_before_its_refresh<c4a466b::WithHeartbeat>({.heartbeat = false}));
    assert(!c4a466b::notices_a_flush_before_its_refresh<c4a466b::PlainConnection>({}));
    c4a466b::a_failover_that_outlasts_the_ttl_is_reported_once();
    return 0;
}
