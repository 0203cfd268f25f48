// Locks on an event loop that kunci does not know, with a callback and in a coroutine. The loop and the coroutine's type
// stand for those of your framework.
#include <kunci/callback.hpp>
#include <kunci/hiredis.hpp>

#include <chrono>
#include <condition_variable>
#include <coroutine>
#include <cstdio>
#include <deque>
#include <exception>
#include <functional>
#include <mutex>
#include <optional>
#include <utility>

using namespace std::chrono_literals;

namespace {

class EventLoop {
  public:
    /// Thread-safe.
    void post(std::function<void()> function) {
        const std::lock_guard lock{mutex_};
        posted_.push_back(std::move(function));
        has_posted_.notify_one();
    }

    void run() {
        for (is_running_ = true; is_running_;) take()();
    }
    void quit() { is_running_ = false; }

  private:
    std::function<void()> take() {
        std::unique_lock lock{mutex_};
        has_posted_.wait(lock, [this] { return !posted_.empty(); });
        std::function<void()> first = std::move(posted_.front());
        posted_.pop_front();
        return first;
    }

    std::mutex mutex_;
    std::condition_variable has_posted_;
    std::deque<std::function<void()>> posted_;
    bool is_running_ = false;
};

struct Task {
    struct promise_type {  // NOLINT(readability-identifier-naming): as the language wants it
        Task get_return_object() { return {}; }
        std::suspend_never initial_suspend() { return {}; }
        std::suspend_never final_suspend() noexcept { return {}; }
        void return_void() {}
        [[noreturn]] void unhandled_exception() { std::terminate(); }
    };
};

// [coroutine]
Task send_invoices(kunci::CallbackLockClient& locks, EventLoop& loop) {
    kunci::CallbackLockGuard guard =
        co_await locks.lock("invoices", {.wait_timeout = 5s});  // throws if it fails
    std::puts("sending the invoices");
    const bool was_held = co_await guard.release();
    std::puts(was_held ? "sent" : "sent, but the lock was lost meanwhile");
    loop.quit();
}
// [/coroutine]

// [token]
Task keep_editing(kunci::CallbackLockClient& locks, EventLoop& loop) {
    kunci::LockToken token = co_await locks.acquire("edit:budget", {.ttl = 10s});
    // Without std::ref, the lock would be extended all the same, but `token` would keep its old lease.
    const bool is_held = co_await locks.refresh(std::ref(token), 10min);
    if (is_held && token.valid_until() > kunci::SteadyClock::now() + 5min) std::puts("time to edit");
    co_await locks.release(token);
    loop.quit();
}
// [/token]

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    int exit_code = 0;
    // [post]
    EventLoop loop;
    const auto post = [&loop](std::function<void()> function) { loop.post(std::move(function)); };
    kunci::CallbackLockClient locks{url, {}, post};

    locks.try_lock("report", {},
                   [&](const kunci::CallbackError& error, std::optional<kunci::CallbackLockGuard> guard) {
                       if (error) std::fprintf(stderr, "%s\n", error.message().c_str());
                       if (guard) std::puts("writing the report, on the loop's thread");
                       exit_code = guard ? 0 : 1;
                       loop.quit();
                   });
    loop.run();
    // [/post]

    send_invoices(locks, loop);
    loop.run();
    keep_editing(locks, loop);
    loop.run();
    return exit_code;
}
