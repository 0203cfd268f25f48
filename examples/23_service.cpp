// A whole service: it works under locks until SIGTERM or SIGINT comes, and then leaves no lock behind.
// Usage: 23_service <url>. examples/with_sigterm starts a server, and sends the signal.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include <asio/co_spawn.hpp>
#include <asio/io_context.hpp>
#include <asio/signal_set.hpp>
#include <asio/steady_timer.hpp>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <exception>
#include <string>
#include <system_error>

using namespace std::chrono_literals;

namespace {

asio::awaitable<void> sleep_for(std::chrono::milliseconds time) {
    asio::steady_timer timer{co_await asio::this_coro::executor, time};
    co_await timer.async_wait(asio::use_awaitable);
}

asio::awaitable<void> consume(std::string queue) {
    std::printf("consuming %s\n", queue.c_str());
    while (true) co_await sleep_for(100ms);  // stands for the wait for a message
}

}  // namespace

// [service]
void rethrow(const std::exception_ptr& thrown) {  // asio::detached would hide a failure
    if (thrown) std::rethrow_exception(thrown);
}

asio::awaitable<void> serve(kunci::AsyncDistributedLock& locks, std::string queue) {
    while (true) {
        try {
            co_await locks.with_lock(queue, {.ttl = 30s, .wait_timeout = 1h}, consume(queue));
        } catch (const std::system_error& error) {
            if (error.code() == kunci::Errc::cancelled) co_return;  // by shutdown()
            std::fprintf(stderr, "%s: %s\n", queue.c_str(), error.what());
        }
        co_await sleep_for(1s);
    }
}

asio::awaitable<void> end_on_signal(asio::signal_set& signals, kunci::AsyncDistributedLock& locks) {
    co_await signals.async_wait(asio::use_awaitable);
    const bool is_clean = co_await locks.shutdown();
    std::puts(is_clean ? "all locks are released" : "some locks stay until their ttl ends");
}

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    asio::io_context context;
    asio::signal_set signals{context, SIGTERM, SIGINT};
    kunci::AsyncDistributedLock locks{context.get_executor(), kunci::HiredisConnection{url}};
    for (const char* queue : {"mail", "invoices"}) asio::co_spawn(context, serve(locks, queue), rethrow);
    asio::co_spawn(context, end_on_signal(signals, locks), rethrow);
    context.run();
}
// [/service]
