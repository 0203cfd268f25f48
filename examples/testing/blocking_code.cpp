// Testing code that locks: no Redis, no waiting, and every fault on demand.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <chrono>
#include <cstdio>
#include <future>
#include <string>
#include <system_error>

using namespace std::chrono_literals;

namespace {

// [code]
/// The code under test. It takes any locks, so it cannot tell that these ones are not real.
std::string nightly_report(kunci::LockOperations& locks) {
    std::error_code error;
    const auto guard = locks.try_lock("nightly-report", {.ttl = 30s}, error);
    if (error) return "no lock service";
    return guard ? "reported" : "skipped";
}
// [/code]

// [fixture]
/// With GoogleTest, derive this from ::testing::Test. Members are made in this order.
struct Fixture {
    using Connection = kunci::testing::InMemoryConnection;
    using FaultyConnection = kunci::testing::FaultyConnection<Connection>;

    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    kunci::testing::FaultPlan faults{clock};
    kunci::DistributedLock<FaultyConnection> ours{FaultyConnection{server.connect(), faults}, clock};
    kunci::DistributedLock<Connection> theirs{server.connect(), clock};
};
// [/fixture]

int failures = 0;

void expect(const std::string& what, const std::string& actual, const std::string& expected) {
    std::printf("%s: %s\n", what.c_str(), actual.c_str());
    if (actual != expected) ++failures;
}

struct Tests : Fixture {
    void the_report_runs_only_with_its_lock() {
        // [testing]
        expect("alone", nightly_report(ours), "reported");

        static_cast<void>(theirs.acquire("nightly-report", {.ttl = 30s}));  // a lock without a guard
        expect("while another runs it", nightly_report(ours), "skipped");
        clock.advance(31s);  // the other holder has died; no test sleeps
        expect("after the other's lock has expired", nightly_report(ours), "reported");

        faults.cut_link();  // an outage, until mend_link()
        expect("while Redis is down", nightly_report(ours), "no lock service");
        faults.mend_link();
        faults.drop_reply({.command = "SET"});  // the next SET is executed, and its reply is lost
        expect("without a reply", nightly_report(ours), "no lock service");
        // [/testing]
    }

    bool a_wait_times_out() {
        // [waiting]
        const auto holder = theirs.acquire("cart", {.ttl = 30s});
        auto waiter =
            std::async(std::launch::async, [&] { return ours.try_lock("cart", {.wait_timeout = 2s}); });
        const bool is_waiting = clock.await_waiters("cart");
        const bool still_waits = clock.advance_in_steps(1900ms) && clock.await_waiters("cart");
        clock.advance(100ms);
        return is_waiting && still_waits && !waiter.get().has_value();  // the wait has ended without the lock
        // [/waiting]
    }

    bool a_wait_succeeds() {
        const auto holder = theirs.acquire("cart", {.ttl = 30s});
        auto waiter =
            std::async(std::launch::async, [&] { return ours.try_lock("cart", {.wait_timeout = 2s}); });
        // [served]
        const bool is_waiting = clock.await_waiters("cart");
        const bool is_free = theirs.release(holder);
        const bool has_polled = clock.advance_in_steps(2s);
        return is_waiting && is_free && has_polled && waiter.get().has_value();
        // [/served]
    }

    bool a_wait_ends_in_an_outage() {
        // [outage]
        faults.cut_link();
        std::error_code error;
        auto waiter =
            std::async(std::launch::async, [&] { return ours.lock("cart", {.wait_timeout = 2s}, error); });
        const bool has_waited = clock.await_waiters("cart") && clock.advance_in_steps(2s);
        return has_waited && !waiter.get().has_value() && error == kunci::Errc::unreachable;
        // [/outage]
    }

    bool only_an_outage_loses_the_lock() {
        // [keeping]
        const auto guard = ours.lock("job", {.ttl = 3s});
        const bool kept = clock.advance_in_steps(1min) && guard.held();
        faults.cut_link();
        const bool lost = clock.advance_in_steps(3s) && !guard.held();
        // [/keeping]
        return kept && lost;
    }
};

}  // namespace

int main() {
    Tests{}.the_report_runs_only_with_its_lock();
    const bool time_passes = Tests{}.a_wait_times_out() && Tests{}.a_wait_succeeds() &&
                             Tests{}.a_wait_ends_in_an_outage() && Tests{}.only_an_outage_loses_the_lock();
    return failures == 0 && time_passes ? 0 : 1;
}
