// Every way to await a lock destroys each object exactly once. It runs under AddressSanitizer.
//
// Compilers get this wrong. g++ 12 destroys a `{...}` or a lambda twice if it stands in a co_await expression, and
// g++ 15 may never destroy a guard in a structured binding. That is why kunci refuses them.
#include <kunci/hiredis.hpp>
#include <kunci/testing/fault_plan.hpp>

#ifdef KUNCI_TEST_BOOST_ASIO
#include <kunci/boost_asio.hpp>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/io_context.hpp>
namespace asio = boost::asio;
using asio::as_tuple;
#else
#include <kunci/asio.hpp>

#include <asio/io_context.hpp>
#if __has_include(<asio/as_tuple.hpp>)
#include <asio/as_tuple.hpp>
using asio::as_tuple;
#else
#include <asio/experimental/as_tuple.hpp>
using asio::experimental::as_tuple;
#endif
#endif

#include <chrono>
#include <cstdio>
#include <exception>
#include <memory>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace {

using namespace std::chrono_literals;
using asio::awaitable;
using Locks = kunci::AsyncDistributedLock;

/// It owns memory, so that the sanitizer sees a second destruction even if a missed one evens the count.
struct Counted {
    static inline int made = 0;
    static inline int destroyed = 0;

    Counted() { ++made; }
    Counted(const Counted& /*other*/) { ++made; }
    ~Counted() { ++destroyed; }

    std::unique_ptr<int> memory = std::make_unique<int>(1);
};

/// A temporary that is too long for a string's own bytes.
std::string key() {
    return "a key that lives on the heap";
}

awaitable<int> job(Counted counted) {
    co_await asio::post(co_await asio::this_coro::executor, asio::use_awaitable);
    co_return *counted.memory;
}

struct Interrupted {};

/// Throws from a co_await, as a cancellation does.
awaitable<void> interruption() {
    co_await job(Counted{});
    throw Interrupted{};
}

awaitable<void> options_in_braces(Locks& locks) {
    const auto guard = co_await locks.lock(key(), {.ttl = 10min, .max_hold = 1h});
}

awaitable<void> default_options(Locks& locks) {
    auto guard = co_await locks.lock(key());
    co_await guard.release();
}

awaitable<void> an_awaitable(Locks& locks) {
    const Counted counted;
    co_await locks.with_lock(key(), {.ttl = 10min}, job(counted));
}

awaitable<void> an_awaitable_that_never_runs(Locks& locks) {
    const auto guard = co_await locks.lock(key(), {.ttl = 10min});
    co_await locks.try_with_lock(key(), {.ttl = 10min}, job(Counted{}));
}

awaitable<void> a_named_lambda(Locks& locks) {
    const auto work = [counted = Counted{}](kunci::AsyncLockGuard& /*guard*/) { return job(counted); };
    co_await locks.with_lock(key(), {.ttl = 10min}, work);
}

awaitable<void> a_lambda_that_owns_nothing(Locks& locks) {
    const Counted counted;
    co_await locks.with_lock(key(), {.ttl = 10min}, [&counted] { return job(counted); });
}

awaitable<void> a_lambda_that_owns(Locks& locks) {
    co_await locks.with_lock(key(), {.ttl = 10min}, [counted = Counted{}] { return job(counted); });
}

awaitable<void> a_list_in_braces(Locks& locks) {
    const auto guard = co_await locks.lock_all({key(), "b"});
}

awaitable<void> a_conditional(Locks& locks) {
    const bool is_first = Counted::made == 0;
    const auto guard = co_await locks.lock(is_first ? key() : key() + "2", {.label = is_first ? key() : "b"});
}

awaitable<void> an_error_code(Locks& locks) {
    std::error_code error;
    const auto guard = co_await locks.lock(key(), {.ttl = 10min}, error);
    co_await interruption();
}

awaitable<void> a_binding_by_reference(Locks& locks) {
    auto result = co_await locks.lock(key(), {.ttl = 10min}, as_tuple(asio::use_awaitable));
    auto& [error, guard] = result;
    if (!error && guard.held()) co_await interruption();
}

awaitable<void> a_binding_by_value(Locks& locks) {
    auto [error, guard] = co_await locks.lock(key(), {.ttl = 10min}, as_tuple(asio::use_awaitable));
    if (!error && guard.held()) co_await interruption();
}

const char* url = nullptr;

template <typename Value>
awaitable<Value> awaited(Value value) {
    co_return value;
}

/// A default argument is part of the caller's expression. So each call here has a `co_await` among its arguments.
awaitable<void> default_arguments_of_clients(Locks& /*locks*/) {
    using kunci::HiredisConnection;
    const std::vector<std::string> urls{"redis://127.0.0.1:1", "redis://127.0.0.1:2", "redis://127.0.0.1:3"};
    const kunci::HiredisOptions options;
    kunci::Clock& clock = kunci::SystemClock::instance();
    const Locks one{co_await asio::this_coro::executor, HiredisConnection{url}};
    const kunci::AsyncRedlock three{co_await asio::this_coro::executor, kunci::hiredis_connections(urls)};
    const auto any =
        kunci::make_lock_client(co_await asio::this_coro::executor, kunci::hiredis_connections(url));

    const kunci::RedisLock of_url{co_await awaited(url)};
    const kunci::RedisLock with_options{co_await awaited(url), options};
    const kunci::RedisLock in_braces{co_await awaited(url), {.min_uptime = 0s}, {.key_prefix = key()}};
    const kunci::RedisLock of_connection{HiredisConnection{co_await awaited(url)}};
    const kunci::RedisLock with_clock{HiredisConnection{co_await awaited(url)}, clock};
    const kunci::Redlock<HiredisConnection> of_urls{co_await awaited(urls)};
    const kunci::Redlock<HiredisConnection> of_urls_with_options{co_await awaited(urls), options};
    const kunci::Redlock<HiredisConnection> of_connections{
        kunci::hiredis_connections(co_await awaited(urls))};
    const kunci::Redlock<HiredisConnection> on_clock{kunci::hiredis_connections(co_await awaited(urls)),
                                                     clock};
    auto made = kunci::make_lock_client(kunci::hiredis_connections(co_await awaited(url)));
    made = kunci::make_lock_client(co_await awaited(url));
    made = kunci::make_lock_client(co_await awaited(url), options);
    const kunci::FencedStore store{HiredisConnection{co_await awaited(url)}};
}

awaitable<void> default_arguments_of_blocking_calls(Locks& /*locks*/) {
    kunci::RedisLock locks{url, {.operation_timeout = 1min}};
    const std::vector<std::string> keys{key()};
    const kunci::DistributedMutex mutex{locks, co_await awaited(key())};
    static_cast<void>(locks.lock(co_await awaited(key())));
    static_cast<void>(locks.try_lock(co_await awaited(key())));
    static_cast<void>(locks.lock_all(co_await awaited(keys)));
    static_cast<void>(locks.try_lock_all(co_await awaited(keys)));
    const auto first = locks.acquire(co_await awaited("first"));
    const auto second = locks.try_acquire(co_await awaited("second"));
    if (!locks.release(first) || !locks.release(second.value())) throw std::logic_error("a lock is lost");
}

awaitable<void> default_arguments_of_awaited_calls(Locks& locks) {
    const std::vector<std::string> keys{key()};
    co_await (co_await locks.try_lock(key())).value().release();
    co_await (co_await locks.lock_all(keys)).release();
    co_await (co_await locks.try_lock_all(keys)).value().release();
    const kunci::LockToken token = co_await locks.acquire(key());
    co_await locks.refresh(token, 1min);
    co_await locks.holders(key());
    co_await locks.release(token);
    co_await locks.release((co_await locks.try_acquire(key())).value());
    co_await locks.with_lock_all(keys, {}, job(Counted{}));
    co_await locks.try_with_lock_all(keys, {}, job(Counted{}));
    co_await locks.run_as_leader(key(), {}, []() -> awaitable<void> { co_return; });
}

awaitable<void> default_arguments_of_the_test_kit(Locks& /*locks*/) {
    kunci::testing::ManualClock clock;
    kunci::testing::FaultPlan faults{clock};
    (co_await awaited(&faults))->drop_request();
    (co_await awaited(&faults))->drop_reply();
    (co_await awaited(&faults))->hold_request();
    (co_await awaited(&faults))->disconnect();
    (co_await awaited(&faults))->delay(1s);
    (co_await awaited(&faults))->reply(kunci::Reply::status("OK"));
    const kunci::LeaseLost error{co_await awaited(key())};
}

int failures = 0;

awaitable<void> check(Locks& locks, const char* name, awaitable<void> (*form)(Locks&)) {
    Counted::made = Counted::destroyed = 0;
    try {
        co_await form(locks);
    } catch (const Interrupted&) {
    }
    // A guard that was not destroyed still holds the lock.
    auto next = co_await locks.try_lock(key(), {.wait_timeout = 1min});
    if (next) co_await next->release();
    std::printf("%s: %d made, %d destroyed, the lock is %s\n", name, Counted::made, Counted::destroyed,
                next ? "free" : "held");
    if (!next || Counted::made != Counted::destroyed) ++failures;
}

awaitable<void> check_all(Locks& locks) {
    co_await check(locks, "options in braces", options_in_braces);
    co_await check(locks, "default options", default_options);
    co_await check(locks, "an awaitable", an_awaitable);
    co_await check(locks, "an awaitable that never runs", an_awaitable_that_never_runs);
    co_await check(locks, "a named lambda", a_named_lambda);
    co_await check(locks, "a lambda that owns nothing", a_lambda_that_owns_nothing);
    co_await check(locks, "a lambda that owns", a_lambda_that_owns);
    co_await check(locks, "default arguments of clients", default_arguments_of_clients);
    co_await check(locks, "default arguments of blocking calls", default_arguments_of_blocking_calls);
    co_await check(locks, "default arguments of awaited calls", default_arguments_of_awaited_calls);
    co_await check(locks, "default arguments of the test kit", default_arguments_of_the_test_kit);
    co_await check(locks, "a list in braces", a_list_in_braces);
    co_await check(locks, "a conditional", a_conditional);
    co_await check(locks, "an error code", an_error_code);
    co_await check(locks, "a binding by reference", a_binding_by_reference);
    co_await check(locks, "a binding by value", a_binding_by_value);
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 2) return 2;
    url = argv[1];
    asio::io_context context;
    Locks locks{context.get_executor(), kunci::HiredisConnection{argv[1]}};
    bool has_ended = false;
    asio::co_spawn(context, check_all(locks), [&](const std::exception_ptr& thrown) {
        if (thrown) std::rethrow_exception(thrown);
        has_ended = true;
        if (failures != 0) context.stop();  // a leaked guard would keep it running
    });
    context.run();
    return has_ended && failures == 0 ? 0 : 1;
}
