// Testing code that locks: no Redis, no waiting, and every fault on demand.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <chrono>
#include <cstdio>
#include <future>
#include <string>

using namespace std::chrono_literals;

namespace {

/// The code under test. It takes any locks, so it cannot tell that these ones are not real.
std::string nightly_report(kunci::LockOperations& locks) {
    std::error_code error;
    const auto guard = locks.try_lock("nightly-report", {.ttl = 30s}, error);
    if (error) return "no lock service";
    return guard ? "reported" : "skipped";
}

int failures = 0;

void expect(const std::string& what, const std::string& actual, const std::string& expected) {
    std::printf("%s: %s\n", what.c_str(), actual.c_str());
    if (actual != expected) ++failures;
}

bool a_wait_times_out() {
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    // [waiting]
    kunci::DistributedLock locks{server.connect(), clock};
    const auto holder = locks.acquire("cart", {.ttl = 30s});  // a lock without a guard
    auto waiter =
        std::async(std::launch::async, [&] { return locks.try_lock("cart", {.wait_timeout = 2s}); });
    const bool is_waiting = clock.await_waiters("cart");
    const bool still_waits = clock.advance_in_steps(1900ms) && clock.await_waiters("cart");
    clock.advance(100ms);
    return is_waiting && still_waits && !waiter.get().has_value();  // the wait has ended without the lock
    // [/waiting]
}

bool a_wait_succeeds() {
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    kunci::DistributedLock locks{server.connect(), clock};
    kunci::DistributedLock theirs{server.connect(), clock};
    const auto holder = theirs.acquire("cart", {.ttl = 30s});
    auto waiter =
        std::async(std::launch::async, [&] { return locks.try_lock("cart", {.wait_timeout = 2s}); });
    // [served]
    const bool is_waiting = clock.await_waiters("cart");
    const bool is_free = theirs.release(holder);
    const bool has_polled = clock.advance_in_steps(2s);
    return is_waiting && is_free && has_polled && waiter.get().has_value();
    // [/served]
}

bool only_an_outage_loses_the_lock() {
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    kunci::testing::FaultPlan faults;
    kunci::DistributedLock locks{kunci::testing::FaultyConnection{server.connect(), faults}, clock};
    // [keeping]
    const auto guard = locks.lock("job", {.ttl = 3s});
    const bool kept = clock.advance_in_steps(1min) && guard.held();
    faults.cut_link();
    const bool lost = clock.advance_in_steps(3s) && !guard.held();
    // [/keeping]
    return kept && lost;
}

}  // namespace

int main() {
    // [testing]
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    kunci::testing::FaultPlan faults{clock};
    kunci::DistributedLock ours{kunci::testing::FaultyConnection{server.connect(), faults}, clock};
    kunci::DistributedLock theirs{server.connect(), clock};

    expect("alone", nightly_report(ours), "reported");

    const auto holder = theirs.try_acquire("nightly-report", {.ttl = 30s});
    expect("while another runs it", nightly_report(ours), "skipped");
    clock.advance(31s);  // the other holder has died; no test sleeps
    expect("after the other's lock has expired", nightly_report(ours), "reported");

    faults.cut_link();  // an outage, until mend_link()
    expect("while Redis is down", nightly_report(ours), "no lock service");
    faults.mend_link();
    faults.drop_reply({.command = "SET"});  // the next SET is executed, and its reply is lost
    expect("without a reply", nightly_report(ours), "no lock service");
    // [/testing]

    const bool time_passes = a_wait_times_out() && a_wait_succeeds() && only_an_outage_loses_the_lock();
    return holder && failures == 0 && time_passes ? 0 : 1;
}
