// Callbacks and futures compile where Asio has no co_await. Asio 1.22 has none with clang.
#define ASIO_DISABLE_CO_AWAIT  // for the same effect with other versions

#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include <asio/io_context.hpp>
#include <asio/use_future.hpp>

#include <chrono>
#include <optional>
#include <system_error>

bool use(asio::io_context& context) {
    kunci::AsyncDistributedLock locks{context.get_executor(), kunci::HiredisConnection{"redis://127.0.0.1"}};
    locks.lock("a", {}, [](std::error_code, kunci::AsyncLockGuard guard) {
        guard.release([](std::error_code, bool) {});
    });
    locks.try_acquire("b", {}, [](std::error_code, std::optional<kunci::LockToken>) {});

    std::optional<kunci::AsyncLockGuard> guard = locks.try_lock("c", {}, asio::use_future).get();
    std::optional<kunci::LockToken> token = locks.acquire("d", {}, asio::use_future).get();
    return locks.refresh(*token, std::chrono::seconds{1}, asio::use_future).get() &&
           locks.release(*token, asio::use_future).get() && guard->release(asio::use_future).get();
}
