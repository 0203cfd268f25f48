// The client of the scenarios. It takes one lock again and again until SIGTERM, and prints its history in the
// form that history.py reads. Its arguments are NAME=VALUE: see Settings in clients.py.

#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include <asio/co_spawn.hpp>
#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <signal.h>
#include <time.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <exception>
#include <functional>
#include <map>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>

namespace {

using Seconds = std::chrono::duration<double>;
using std::chrono::milliseconds;

/// How often a worker looks at its guard, or for the signal that allows its next call.
constexpr milliseconds step{25};

class Settings {
  public:
    Settings(int count, char** words) {
        for (int i = 1; i < count; ++i) {
            const std::string word = words[i];
            const auto equals = word.find('=');
            values_[word.substr(0, equals)] = word.substr(equals + 1);
        }
    }

    [[nodiscard]] bool has(const std::string& name) const { return values_.contains(name); }
    [[nodiscard]] const std::string& text(const std::string& name) const { return values_.at(name); }
    [[nodiscard]] bool flag(const std::string& name) const { return text(name) == "True"; }
    [[nodiscard]] int number(const std::string& name) const { return std::stoi(text(name)); }
    [[nodiscard]] milliseconds time(const std::string& name) const {
        return std::chrono::round<milliseconds>(Seconds{std::stod(text(name))});
    }

  private:
    std::map<std::string, std::string> values_;
};

// ---- the history ----

/// All namespaces share this clock, and kunci's leases count by it.
double now() {
    timespec time{};
    ::clock_gettime(CLOCK_BOOTTIME, &time);
    return Seconds{std::chrono::seconds{time.tv_sec} + std::chrono::nanoseconds{time.tv_nsec}}.count();
}

void record(double at, const char* kind, double seconds, const std::string& detail = {}) {
    std::printf("%.4f %s %.4f %s\n", at, kind, seconds, detail.c_str());
    std::fflush(stdout);
}

void record_failure(double asked, const kunci::Error& error) {
    if (error.errc() == kunci::Errc::cancelled) return;
    record(now(), error.errc() == kunci::Errc::lock_held ? "busy" : "error", now() - asked,
           std::string{kunci::to_string(error.errc())} + " " + error.what());
}

struct ErrorRecorder final : kunci::Observer {
    void on_event(const kunci::Event& event) override {
        if (!event.is_error()) return;
        record(now(), "event", 0,
               std::string{kunci::to_string(event.kind)} + " " + std::string{event.detail});
    }
};

/// Records one tenure. It ends at the last moment at which the guard certainly held the lock.
template <typename Guard>
class Tenure {
  public:
    Tenure(const Guard& guard, double asked, Seconds length) : guard_{guard}, length_{length} {
        record(begun_, "grant", begun_ - asked, std::to_string(guard.fencing_token().value_or(0)));
    }
    Tenure(const Tenure&) = delete;
    Tenure& operator=(const Tenure&) = delete;

    ~Tenure() {
        const double at = look_at_lease();
        const double told = loss_told_;
        if (told == 0) {
            record(std::min(at, lease_end_), "end", 0);
        } else {
            record(std::min(told, lease_end_), "lost", told - lease_end_);
        }
    }

    [[nodiscard]] bool goes_on() { return look_at_lease() < begun_ + length_.count() && loss_told_ == 0; }

  private:
    /// Returns the time. It is read first, so that a stall cannot make the lease look longer.
    double look_at_lease() {
        const double at = now();
        const double left = Seconds{guard_.remaining()}.count();
        if (left > 0) lease_end_ = at + left;
        return at;
    }

    const Guard& guard_;
    Seconds length_;
    double begun_ = now();
    double lease_end_ = begun_;
    std::atomic<double> loss_told_{0};
    std::stop_callback<std::function<void()>> on_loss_{guard_.stop_token(), [this] { loss_told_ = now(); }};
};

// ---- the two clients ----

void sleep_for(milliseconds time, const std::stop_token& stop) {
    std::mutex mutex;
    std::unique_lock lock{mutex};
    std::condition_variable_any{}.wait_for(lock, stop, time, [] { return false; });
}

asio::awaitable<void> async_sleep_for(milliseconds time) {
    asio::steady_timer timer{co_await asio::this_coro::executor, time};
    co_await timer.async_wait(asio::use_awaitable);
}

class Worker {
  public:
    /// REQUIRES: the process has no other thread yet. Later threads inherit the blocked signals.
    explicit Worker(Settings settings) : settings_{std::move(settings)} {
        sigemptyset(&signals_);
        sigaddset(&signals_, SIGTERM);
        sigaddset(&signals_, SIGUSR1);
        ::pthread_sigmask(SIG_BLOCK, &signals_, nullptr);
    }

    void run() {
        const double ending = settings_.text("client") == "asio" ? run_on_event_loop() : run_on_thread();
        record(now(), "exit", now() - ending);
    }

  private:
    double run_on_thread() {
        const auto locks = kunci::make_lock_client(connections(), client_options());
        const std::jthread thread{[&](const std::stop_token& stop) { take_turns(*locks, stop); }};
        return await_sigterm();
    }

    double run_on_event_loop() {
        asio::io_context context;
        const auto locks = kunci::make_lock_client(context.get_executor(), connections(), client_options());
        asio::co_spawn(context, async_take_turns(*locks), [](const std::exception_ptr& error) {
            if (error) std::rethrow_exception(error);
        });
        const auto work = asio::make_work_guard(context);
        const std::jthread thread{[&] { context.run(); }};
        const double ending = await_sigterm();
        context.stop();
        return ending;
    }

    /// Returns the time at which it came.
    double await_sigterm() {
        int received = 0;
        while (::sigwait(&signals_, &received) == 0 && received == SIGUSR1) may_call_ = true;
        return now();
    }

    void take_turns(kunci::LockOperations& locks, const std::stop_token& stop) {
        auto options = lock_options<kunci::LockOptions>();
        options.cancel = stop;
        while (!stop.stop_requested()) {
            if (is_call_due()) take_turn(locks, options);
            sleep_for(pause(), stop);
        }
    }

    void take_turn(kunci::LockOperations& locks, const kunci::LockOptions& options) const {
        const double asked = now();
        double releasing = 0;
        try {
            const kunci::LockGuard guard = locks.lock(settings_.text("key"), options);
            Tenure tenure{guard, asked, settings_.time("hold")};
            while (tenure.goes_on() && !options.cancel.stop_requested()) sleep_for(step, options.cancel);
            releasing = now();
        } catch (const kunci::Error& error) {
            return record_failure(asked, error);
        }
        record(now(), "release", now() - releasing);
    }

    asio::awaitable<void> async_take_turns(kunci::AsyncLockOperations& locks) {
        while (true) {
            if (is_call_due()) co_await async_take_turn(locks);
            co_await async_sleep_for(pause());
        }
    }

    asio::awaitable<void> async_take_turn(kunci::AsyncLockOperations& locks) const {
        const auto options = lock_options<kunci::AsyncLockOptions>();
        const std::string& key = settings_.text("key");
        const double asked = now();
        try {
            const kunci::AsyncLockGuard guard = co_await locks.lock(key, options);
            Tenure tenure{guard, asked, settings_.time("hold")};
            while (tenure.goes_on()) co_await async_sleep_for(step);
        } catch (const kunci::Error& error) {
            record_failure(asked, error);
        }
    }

    bool is_call_due() { return !settings_.flag("on_demand") || may_call_.exchange(false); }
    [[nodiscard]] milliseconds pause() const {
        return settings_.flag("on_demand") ? step : settings_.time("pause");
    }

    [[nodiscard]] auto connections() const -> decltype(kunci::hiredis_connections("")) {
        return kunci::hiredis_connections(settings_.text("url"),
                                          {.tls_ca_file = settings_.text("tls_ca_file"),
                                           .min_uptime = settings_.time("min_uptime"),
                                           .acknowledged_by = settings_.number("acknowledged_by")});
    }

    [[nodiscard]] kunci::ClientOptions client_options() {
        kunci::ClientOptions options{.observer = &errors_};
        if (settings_.has("operation_timeout")) {
            options.operation_timeout = settings_.time("operation_timeout");
        }
        return options;
    }

    template <typename Options>
    [[nodiscard]] Options lock_options() const {
        Options options{.wait_timeout = settings_.time("wait_timeout"),
                        .fencing = settings_.flag("fencing"),
                        .shared = settings_.flag("shared")};
        if (settings_.has("ttl")) options.ttl = settings_.time("ttl");
        if (settings_.has("limit")) options.limit = settings_.number("limit");
        return options;
    }

    Settings settings_;
    sigset_t signals_{};
    ErrorRecorder errors_;
    std::atomic<bool> may_call_{true};  ///< With `on_demand`: for the first call, and after each SIGUSR1.
};

}  // namespace

int main(int argc, char** argv) {
    Worker{Settings{argc, argv}}.run();
}
