// A lock around a coroutine: two machines start the same job, and one of them runs it. No thread blocks.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include <asio/co_spawn.hpp>
#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>

#include <chrono>
#include <cstdio>
#include <exception>

using namespace std::chrono_literals;

namespace {

int jobs_done = 0;

asio::awaitable<void> send_notifications() {
    asio::steady_timer mail_server{co_await asio::this_coro::executor, 1s};
    co_await mail_server.async_wait(asio::use_awaitable);
    ++jobs_done;
}

// [job]
asio::awaitable<void> daily_job(kunci::AsyncDistributedLock& locks) {
    // The work begins when the lock is held, and is cancelled if the lock is lost.
    const bool ran = co_await locks.try_with_lock("daily-notif", {.ttl = 30s}, send_notifications());
    std::puts(ran ? "sent" : "another machine sends them");
}
// [/job]

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    // [client]
    const auto rethrow = [](const std::exception_ptr& thrown) {  // asio::detached would hide a failure
        if (thrown) std::rethrow_exception(thrown);
    };
    asio::io_context context;
    kunci::AsyncDistributedLock locks{context.get_executor(), url};
    asio::co_spawn(context, daily_job(locks), rethrow);
    // [/client]
    kunci::AsyncDistributedLock other_machine{context.get_executor(), url};
    asio::co_spawn(context, daily_job(other_machine), rethrow);
    context.run();
    return jobs_done == 1 ? 0 : 1;
}
