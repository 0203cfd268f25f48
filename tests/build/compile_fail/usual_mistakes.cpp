// What users type first. With MISTAKE defined as a number, usual_mistakes_test.sh expects one error, with the words
// behind that number. Without it, the right forms must compile.
#define emit  // NOLINT(readability-identifier-naming): as Qt defines it
#include <kunci/callback.hpp>
#ifndef emit
#error "a program with Qt needs its macro back"
#endif
#undef emit

#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include <chrono>
#include <initializer_list>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#ifndef MISTAKE
#define MISTAKE 0
#endif

using namespace std::chrono_literals;

asio::awaitable<void> job();

struct Service {
    std::optional<kunci::CallbackLockClient> locks;  // clang must find out that this cannot be moved
};

void use(kunci::LockOperations& locks, kunci::AsyncLockOperations& async, Service& service,
         const std::string& url, const std::vector<std::string>& urls) {
    const auto executor = async.get_executor();
#if MISTAKE == 1  // an option is in the wrong list
    const kunci::RedisLock mixed{url, {.label = "a", .tls_ca_file = "ca.pem"}};
#elif MISTAKE == 2   // an option is in the wrong list
    const kunci::DistributedLock of_a_lock{url, {.ttl = 30s}};
#elif MISTAKE == 3   // an option is in the wrong list
    const kunci::RedisLock swapped{url, {.label = "a"}, {.tls_ca_file = "ca.pem"}};
#elif MISTAKE == 4   // an option is in the wrong list
    const kunci::Redlock quorum{urls, {.ttl = 30s}};
#elif MISTAKE == 5   // an option is in the wrong list
    const kunci::AsyncDistributedLock other{executor, kunci::HiredisConnection{url}, {.min_uptime = 30s}};
#elif MISTAKE == 6   // a Redlock takes a list
    const kunci::Redlock quorum{url};
#elif MISTAKE == 7   // a Redlock takes a list
    const kunci::Redlock quorum{"redis://a", "redis://b", "redis://c"};
#elif MISTAKE == 8   // an option is in the wrong list
    const kunci::AsyncDistributedLock other{executor, url, {.ttl = 30s}};
#elif MISTAKE == 9   // an option is in the wrong list
    const auto other = kunci::make_lock_client(executor, url, {.label = "a"}, {.min_uptime = 30s});
#elif MISTAKE == 10  // a leader's work must take a std::stop_token
    locks.run_as_leader("k", {}, [] {});
#elif MISTAKE == 11  // the work must be a function that takes nothing
    locks.with_lock("k", {}, [](int /*number*/) {});
#elif MISTAKE == 12  // this coroutine would run after the release
    locks.with_lock("k", {}, job).valid();
#elif MISTAKE == 13  // the work must be an awaitable
    static_cast<void>(async.with_lock("k", {}, [&] { return url; }));
#elif MISTAKE == 14  // the work must be an awaitable
    static_cast<void>(async.run_as_leader("k", {}, [](const std::stop_token& /*stop*/) { return job(); }));
#elif MISTAKE == 15  // pass the function and do not call it
    static_cast<void>(async.run_as_leader("k", {}, job()));
#elif MISTAKE == 16  // an option is in the wrong list
    const auto other = kunci::make_lock_client(url, {.label = "a", .tls_ca_file = "ca.pem"});
#elif MISTAKE == 17  // an option is in the wrong list
    const kunci::AsyncRedlock other{executor, urls, {.label = "a", .min_uptime = 30s}};
#elif MISTAKE == 18  // an option is in the wrong list
    const kunci::CallbackLockClient other{url, {.ttl = 30s}};
#elif MISTAKE == 19  // this result is no optional
    service.locks->lock("k", {},
                        [](const auto& /*error*/, std::optional<kunci::CallbackLockGuard> /*guard*/) {});
#elif MISTAKE == 20  // a callback takes a CallbackError and the result
    service.locks->try_lock("k", {},
                            [](const kunci::CallbackError& /*error*/, kunci::CallbackLockGuard /*guard*/) {});
#elif MISTAKE == 21  // or both in this order
    service.locks->lock("k", {}, [](const auto& /*error*/, auto /*guard*/) {}, std::stop_token{});
#elif MISTAKE == 22  // say what this time is for
    const auto guard = locks.lock("k", 2s);
#elif MISTAKE == 23  // say what this time is for
    static_cast<void>(async.try_lock("k", 2s));
#elif MISTAKE == 24  // say what this time is for
    service.locks->lock("k", 500ms, [](const auto& /*error*/, auto /*guard*/) {});
#elif MISTAKE == 25  // the options before the work are missing
    locks.with_lock("k", [] {});
#elif MISTAKE == 26  // the options before the work are missing
    static_cast<void>(async.try_with_lock("k", job));
#elif MISTAKE == 27  // the work returns no bool
    static_cast<void>(locks.try_with_lock("k", {}, [] { return std::optional<int>{}; }).value_or(false));
#else
    service.locks->lock("k", {}, [](const auto& /*error*/, auto guard) { static_cast<void>(guard.held()); });
    const kunci::DistributedLock one{url, {.tls_ca_file = "ca.pem"}, {.label = "a"}};
    const kunci::Redlock quorum{urls};
    // The overloads that refuse must lose, even if an argument needs a conversion.
    const std::initializer_list<std::string> list{url, url, url};
    const kunci::Redlock<kunci::HiredisConnection> of_list{list, {.min_uptime = 30s}};
    const kunci::AsyncDistributedLock on_strand{
        asio::make_strand(executor), kunci::HiredisConnection{url}, {}};
    const kunci::AsyncDistributedLock other{executor, kunci::HiredisConnection{url}, {.label = "a"}};
    const kunci::Redlock<kunci::HiredisConnection> in_parentheses({url, url, url});
    const kunci::Redlock deduced({"redis://a", "redis://b", "redis://c"});
    auto made = kunci::make_lock_client({url, url, url}, {.label = "a"});
    made = kunci::make_lock_client({url}, {.min_uptime = 30s});
    made = kunci::make_lock_client(url, {});
    const kunci::AsyncDistributedLock of_url{executor, url, {}};
    const kunci::AsyncDistributedLock with_both{
        executor, "redis://a", {.tls_ca_file = "ca.pem"}, {.label = "a"}};
    const kunci::AsyncRedlock of_urls{executor, {"redis://a", "redis://b", "redis://c"}, {}};
    const kunci::AsyncRedlock with_uptime{asio::make_strand(executor), urls, {.min_uptime = 30s}};
    auto made_async = kunci::make_lock_client(executor, url, {});
    made_async = kunci::make_lock_client(executor, {url, url, url}, {.min_uptime = 30s}, {.label = "a"});
    const auto post = [](const auto& function) { function(); };
    const kunci::CallbackLockClient plain{url, {}};
    const kunci::CallbackLockClient posting{url, {}, post};
    const kunci::CallbackLockClient with_tls{url, {.tls_ca_file = "ca.pem"}, post};
    const kunci::CallbackLockClient labelled{urls, {}, {.label = "a"}};
    const kunci::CallbackLockClient with_all{{url, url, url}, {.min_uptime = 30s}, {.label = "a"}, post};
    locks.run_as_leader("k", {}, [](const std::stop_token& /*step_down*/) {});
    locks.with_lock("k", {}, [] {});
    static_cast<void>(async.run_as_leader("k", {}, job));
#endif
}
