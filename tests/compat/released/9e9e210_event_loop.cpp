// On an Asio event loop, a loss goes before an exception of the work, and shutdown() tells of a lock that stays.
#include <kunci/asio.hpp>

#include "9e9e210_common.hpp"

#include <asio/co_spawn.hpp>
#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <asio/this_coro.hpp>
#include <asio/use_awaitable.hpp>
#include <asio/use_future.hpp>

#include <cassert>
#include <exception>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>

namespace v9e9e210 {

const kunci::AsyncLockOptions for_a_second{.ttl = 1s, .auto_refresh = false};
const kunci::AsyncLockOptions with_delay{.ttl = 1s, .lock_delay = 1h};

bool has_begun = false;

asio::awaitable<void> fail_when_cancelled(kunci::AsyncLockGuard& /*guard*/) {
    has_begun = true;
    asio::steady_timer timer{co_await asio::this_coro::executor, patience};
    try {
        co_await timer.async_wait(asio::use_awaitable);
    } catch (const std::exception&) {
        throw std::range_error{"work"};
    }
}

asio::awaitable<bool> lose_a_lock(kunci::AsyncLockOperations& locks, std::string key) {
    bool is_lost_with_cause = false;
    try {
        co_await locks.with_lock(key, for_a_second, &fail_when_cancelled);
    } catch (const kunci::Error& error) {
        is_lost_with_cause = error.code() == kunci::Errc::lease_lost && has_nested<std::range_error>(error);
    }
    assert(is_lost_with_cause == has_begun);
    co_return has_begun;
}

asio::awaitable<bool> shut_down_beside_a_holder(kunci::AsyncLockOperations& locks, std::string key) {
    std::error_code error;
    const std::optional<kunci::AsyncLockGuard> kept = co_await locks.lock(key, with_delay, error);
    const bool are_all_released = co_await locks.shutdown();
    co_return kept && !are_all_released;
}

/// On a slow machine, so short a lease may end before it is used. Each further round has a new client and a new key.
void repeat_until_true(const Redis& redis, const std::string& name, auto coroutine) {
    int round = 0;
    await([&] {
        asio::io_context context;
        kunci::AsyncDistributedLock locks{
            context.get_executor(), redis.connect(), {.operation_timeout = patience}};
        auto result =
            asio::co_spawn(context, coroutine(locks, name + std::to_string(++round)), asio::use_future);
        context.run();
        return result.get();
    });
}

}  // namespace v9e9e210

int main(int argc, char** argv) {
    assert(argc == 2);
    const v9e9e210::Redis redis{argv[1]};
    v9e9e210::repeat_until_true(redis, "lost", &v9e9e210::lose_a_lock);
    v9e9e210::repeat_until_true(redis, "kept", &v9e9e210::shut_down_beside_a_holder);
    return 0;
}
