// A program of somebody who uses kunci: this file makes the locks, the other one is given them. Needs no server.

#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "other.hpp"

#include <chrono>
#include <cstdio>
#include <stdexcept>

#ifdef CONSUMER_WITH_HIREDIS
#include <kunci/hiredis.hpp>
#endif

#if defined(KUNCI_COMPILED) && defined(KUNCI_TLS)
#error "KUNCI_TLS is a private matter of the compiled library"
#endif

using namespace std::chrono_literals;

namespace {

#ifdef CONSUMER_WITHOUT_TLS
constexpr bool consumer_has_tls = false;
#else
[[maybe_unused]] constexpr bool consumer_has_tls = true;
#endif

int failed(const char* what) {
    std::printf("failed: %s\n", what);
    return 1;
}

}  // namespace

int main() {
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    kunci::DistributedLock locks{server.connect(), clock};
    kunci::DistributedLock others{server.connect(), clock};

    auto mine = locks.try_acquire("daily-notif", {.ttl = 30s});
    if (!mine) return failed("the lock is free");
    if (takes_the_lock(others)) return failed("the lock is taken");
    clock.advance(31s);
    if (!takes_the_lock(others)) return failed("the lock has expired");
    if (locks.release(*mine)) return failed("somebody else's lock stays");
    if (!uses_the_optional_headers(locks)) return failed("the mutexes and run_every work");

    kunci::FencedStore store{server.connect(), clock};
    store.set("report", "sent", kunci::FencingToken{1});
    if (store.get("report", kunci::FencingToken{2}) != "sent") return failed("the store keeps a value");

#ifdef CONSUMER_WITH_HIREDIS
    // It connects on first use, so no server is missed here.
    kunci::DistributedLock real{kunci::HiredisConnection{"redis://127.0.0.1:1/0"}};
    try {
        kunci::DistributedLock secret{kunci::HiredisConnection{"rediss://127.0.0.1:1/0"}};
        if (!consumer_has_tls) return failed("built without OpenSSL, it refuses rediss://");
    } catch (const std::invalid_argument& refused) {
        if (consumer_has_tls) return failed(refused.what());
    }
#endif
    std::puts("consumed");
}
