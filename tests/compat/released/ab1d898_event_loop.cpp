// Readers, several keys, the leader and the shutdown on an Asio event loop.
#include <kunci/asio.hpp>

#include "ab1d898_common.hpp"

#include <asio/co_spawn.hpp>
#include <asio/io_context.hpp>

#include <cassert>
#include <exception>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

namespace ab1d898 {

const kunci::AsyncLockOptions alone{.ttl = 1h};
const kunci::AsyncLockOptions as_reader{.ttl = 1h, .shared = true};
const std::vector<std::string> two_keys{"b", "c"};

asio::awaitable<void> read_together(kunci::AsyncLockOperations& locks) {
    const kunci::AsyncLockGuard first = co_await locks.lock("a", as_reader);
    const kunci::AsyncLockGuard second = co_await locks.lock("a", as_reader);
    const std::optional<kunci::AsyncLockGuard> writer = co_await locks.try_lock("a", alone);
    const kunci::LockHolders holders = co_await locks.holders("a");
    assert(first.held() && second.held() && !writer && holders.shared && holders.count == 2U);
}

asio::awaitable<int> transfer(kunci::AsyncMultiLockGuard& both) {
    assert(both.held());
    co_return 42;
}

asio::awaitable<void> take_two_keys(kunci::AsyncLockOperations& locks) {
    kunci::AsyncMultiLockGuard both = co_await locks.lock_all(two_keys, alone);
    const std::optional<kunci::AsyncMultiLockGuard> second = co_await locks.try_lock_all(two_keys, alone);
    const std::optional<int> skipped = co_await locks.try_with_lock_all(two_keys, alone, &transfer);
    assert(both.held() && !second && !skipped);
    const bool were_held = co_await both.release();
    const int result = co_await locks.with_lock_all(two_keys, alone, &transfer);
    assert(were_held && result == 42);
}

int terms_served = 0;

asio::awaitable<void> serve_a_term(kunci::AsyncLockGuard& guard) {
    assert(guard.held());
    ++terms_served;
    co_return;
}

asio::awaitable<void> live_and_shut_down(kunci::AsyncLockOperations& locks) {
    co_await read_together(locks);
    co_await take_two_keys(locks);
    co_await locks.run_as_leader("d", alone, &serve_a_term);
    assert(terms_served == 1);
    co_await locks.shutdown();
    std::error_code error;
    const std::optional<kunci::AsyncLockGuard> late = co_await locks.lock("e", alone, error);
    assert(!late && error == kunci::Errc::cancelled);
}

}  // namespace ab1d898

int main(int argc, char** argv) {
    assert(argc == 2);
    asio::io_context context;
    const auto locks = kunci::make_lock_client(context.get_executor(), kunci::hiredis_connections(argv[1]),
                                               {.operation_timeout = ab1d898::patience});
    bool has_ended = false;
    asio::co_spawn(context, ab1d898::live_and_shut_down(*locks), [&](const std::exception_ptr& thrown) {
        if (thrown) std::rethrow_exception(thrown);
        has_ended = true;
    });
    context.run();
    assert(has_ended);
    assert(ab1d898::Redis{argv[1]}.ask("EXISTS", {"lock:a", "lock:b", "lock:c", "lock:d"}).integer() == 0);
    return 0;
}
