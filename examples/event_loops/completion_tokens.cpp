// Locks on an event loop without coroutines: a future, a callback, and a wait that is cancelled.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include <asio/bind_cancellation_slot.hpp>
#include <asio/cancellation_signal.hpp>
#include <asio/io_context.hpp>
#include <asio/use_future.hpp>

#include <chrono>
#include <cstdio>
#include <future>
#include <system_error>

using namespace std::chrono_literals;

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    asio::io_context context;
    kunci::AsyncDistributedLock locks{context.get_executor(), url};

    // A future is for another thread. This program has only one, so it runs the loop until the future is ready.
    std::future<kunci::AsyncLockGuard> future = locks.lock("report", {.ttl = 30s}, asio::use_future);
    while (future.wait_for(0s) != std::future_status::ready) context.run_one();
    kunci::AsyncLockGuard holder = future.get();

    bool gave_up = false;
    // [callback]
    asio::cancellation_signal give_up;
    const auto on_lock = [&](std::error_code error, kunci::AsyncLockGuard guard) {
        gave_up = error == kunci::Errc::cancelled;
        std::puts(guard.held() ? "locked" : error.message().c_str());
    };
    locks.lock("report", {.wait_timeout = 1h}, asio::bind_cancellation_slot(give_up.slot(), on_lock));
    give_up.emit(asio::cancellation_type::terminal);  // ends the wait, and leaves no lock behind
    // [/callback]

    bool released = false;
    holder.release([&](std::error_code error, bool was_held) { released = !error && was_held; });
    context.run();  // returns when no lock is held or awaited
    return gave_up && released ? 0 : 1;
}
