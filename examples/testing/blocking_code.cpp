// Testing code that locks: no Redis, no waiting, and every fault on demand.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "expect.hpp"

#include <chrono>
#include <future>
#include <string>
#include <system_error>

using namespace std::chrono_literals;

namespace {

using example_test::expect;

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

struct Tests : Fixture {
    void the_report_runs_only_with_its_lock() {
        // [testing]
        expect(nightly_report(ours) == "reported");

        static_cast<void>(theirs.acquire("nightly-report", {.ttl = 30s}));  // a lock without a guard
        expect(nightly_report(ours) == "skipped");
        clock.advance(31s);  // the other holder has died; no test sleeps
        expect(nightly_report(ours) == "reported");

        faults.cut_link();  // an outage, until mend_link()
        expect(nightly_report(ours) == "no lock service");
        faults.mend_link();
        faults.drop_reply({.command = "SET"});  // the next SET is executed, and its reply is lost
        expect(nightly_report(ours) == "no lock service");
        // [/testing]
    }

    void a_wait_times_out() {
        // [waiting]
        const auto holder = theirs.acquire("cart", {.ttl = 30s});
        auto waiter =
            std::async(std::launch::async, [&] { return ours.try_lock("cart", {.wait_timeout = 2s}); });
        expect(clock.await_waiters("cart"));
        expect(clock.advance_in_steps(1900ms) && clock.await_waiters("cart"));  // it still waits
        clock.advance(100ms);
        expect(!waiter.get().was_free());  // the wait has ended without the lock
        // [/waiting]
    }

    void a_wait_succeeds() {
        const auto holder = theirs.acquire("cart", {.ttl = 30s});
        auto waiter =
            std::async(std::launch::async, [&] { return ours.try_lock("cart", {.wait_timeout = 2s}); });
        // [served]
        expect(clock.await_waiters("cart"));
        expect(theirs.release(holder));
        expect(clock.advance_in_steps(2s));
        expect(waiter.get().was_free());
        // [/served]
    }

    void a_wait_ends_in_an_outage() {
        // [outage]
        faults.cut_link();
        std::error_code error;
        auto waiter =
            std::async(std::launch::async, [&] { return ours.lock("cart", {.wait_timeout = 2s}, error); });
        expect(clock.await_waiters("cart") && clock.advance_in_steps(2s));
        expect(!waiter.get().was_free() && error == kunci::Errc::unreachable);
        // [/outage]
    }

    void only_an_outage_loses_the_lock() {
        // [keeping]
        const auto guard = ours.lock("job", {.ttl = 3s});
        expect(clock.advance_in_steps(1min) && guard.held());
        faults.cut_link();
        expect(clock.advance_in_steps(3s) && !guard.held());
        // [/keeping]
    }
};

}  // namespace

int main() {
    Tests{}.the_report_runs_only_with_its_lock();
    Tests{}.a_wait_times_out();
    Tests{}.a_wait_succeeds();
    Tests{}.a_wait_ends_in_an_outage();
    Tests{}.only_an_outage_loses_the_lock();
    return example_test::report();
}
