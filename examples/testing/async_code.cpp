// Testing code that locks on Asio or with callbacks, without Redis.
#include <kunci/asio.hpp>
#include <kunci/callback.hpp>
#include <kunci/testing.hpp>

#include "expect.hpp"

#include <asio/co_spawn.hpp>
#include <asio/io_context.hpp>
#include <asio/use_future.hpp>

#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>

namespace {

using example_test::expect;

/// The code under test, on Asio.
asio::awaitable<std::string> nightly_report(kunci::AsyncLockOperations& locks) {
    std::error_code error;
    auto guard = co_await locks.try_lock("nightly-report", {}, error);
    if (error) co_return "no lock service";
    co_return guard ? "reported" : "skipped";
}

// [start]
/// The code under test, with callbacks.
void start_report(kunci::CallbackLockClient& locks, std::function<void(std::string)> done) {
    locks.try_lock(
        "nightly-report", {},
        [done = std::move(done)](const kunci::CallbackError& error,
                                 std::optional<kunci::CallbackLockGuard> guard) {
            if (error) return done("no lock service");
            const bool has_reported = guard.has_value();
            guard.reset();  // before `done`, or the caller's next try could find this guard in its way
            done(has_reported ? "reported" : "skipped");
        });
}
// [/start]

void test_on_asio() {
    // [asio]
    kunci::testing::InMemoryServer server;  // its keys expire in real time
    kunci::testing::FaultPlan faults;
    asio::io_context context;
    kunci::AsyncDistributedLock locks{context.get_executor(),
                                      kunci::testing::FaultyConnection{server.connect(), faults}};
    const auto run_report = [&] {
        auto result = asio::co_spawn(context, nightly_report(locks), asio::use_future);
        context.restart();
        context.run();  // returns when the coroutine has ended, and its lock is released
        return result.get();
    };

    expect(run_report() == "reported");
    server.command({"SET", "lock:nightly-report", "another machine"});
    expect(run_report() == "skipped");
    faults.cut_link();
    expect(run_report() == "no lock service");
    // [/asio]
}

void test_with_callbacks() {
    // [callbacks]
    kunci::testing::InMemoryServer server;
    kunci::testing::FaultPlan faults;
    kunci::CallbackLockClient locks{kunci::testing::FaultyConnection{server.connect(), faults}};
    const auto run_report = [&] {
        const auto result = std::make_shared<std::promise<std::string>>();  // the client's thread sets it
        std::future<std::string> outcome = result->get_future();
        start_report(locks, [result](std::string text) { result->set_value(std::move(text)); });
        return outcome.get();
    };

    expect(run_report() == "reported");
    expect(run_report() == "reported");
    faults.cut_link();
    expect(run_report() == "no lock service");
    // [/callbacks]
}

}  // namespace

int main() {
    test_on_asio();
    test_with_callbacks();
    return example_test::report();
}
