// A user's test awaits a number of sleeping threads before it moves the clock. Those numbers stay as ManualClock tells them.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <cassert>
#include <chrono>
#include <cstddef>

using namespace std::chrono_literals;
using namespace kunci::testing;

namespace {

void keep_two_guards_for_a_minute(kunci::LockOperations& locks, ManualClock& clock, std::size_t sleepers,
                                  bool own_refresher = false) {
    const auto first = locks.lock("first", {.ttl = 30s, .own_refresher = own_refresher});
    const auto second = locks.lock("second", {.ttl = 30s, .own_refresher = own_refresher});
    for (int step = 0; step < 60; ++step) {
        assert(clock.await_sleepers(sleepers));
        assert(clock.sleepers() == sleepers);
        clock.advance(1s);
    }
    assert(first.held() && second.held());
}

void guards_share_a_refresher() {
    ManualClock clock;
    kunci::DistributedLock locks{InMemoryServer{clock}.connect(), clock};
    keep_two_guards_for_a_minute(locks, clock, 2);
}

void guards_may_ask_for_their_own_refresher() {
    ManualClock clock;
    kunci::DistributedLock locks{InMemoryServer{clock}.connect(), clock};
    keep_two_guards_for_a_minute(locks, clock, 3, true);
}

void guards_behind_a_faulty_connection_have_a_refresher_each() {
    ManualClock clock;
    const FaultPlan faults{clock};
    kunci::DistributedLock locks{FaultyConnection{InMemoryServer{clock}.connect(), faults}, clock};
    keep_two_guards_for_a_minute(locks, clock, 3);
}

}  // namespace

int main() {
    guards_share_a_refresher();
    guards_may_ask_for_their_own_refresher();
    guards_behind_a_faulty_connection_have_a_refresher_each();
    return 0;
}
