// A whole service: it leads until SIGTERM or SIGINT comes, and then leaves no lock behind.
// Usage: asio_service <url>
// tests/support/launchers/with_sigterm starts a server, and sends the signal.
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
int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    asio::io_context context;
    kunci::AsyncDistributedLock locks{context.get_executor(), url};
    asio::signal_set signals{context, SIGTERM, SIGINT};
    signals.async_wait([&](asio::error_code /*cancelled*/, int /*signal*/) {
        locks.shutdown([](std::error_code /*error*/, bool is_clean) {
            std::puts(is_clean ? "all locks are released" : "some locks stay until their ttl ends");
        });
    });

    int exit_code = 0;
    const auto on_end = [&](const std::exception_ptr& thrown) {
        signals.cancel();  // if a leader fails, end the process; it would otherwise run on without leading
        try {
            if (thrown) std::rethrow_exception(thrown);
        } catch (const std::exception& error) {
            std::fprintf(stderr, "%s\n", error.what());
            exit_code = 1;
        }
    };
    for (const char* queue : {"mail", "invoices"}) {
        const auto work = [queue] { return consume(queue); };
        asio::co_spawn(context, locks.run_as_leader(queue, {.ttl = 30s}, work), on_end);
    }
    context.run();
    return exit_code;
}
// [/service]
