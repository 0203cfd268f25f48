#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/errc.hpp>
#include <kunci/hiredis_options.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <chrono>
#include <expected>
#include <functional>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

namespace kunci::detail::redis {

/// Calls `HiredisOptions::credentials` within a deadline. The function takes no deadline, so it runs on a
/// separate thread. Not thread-safe.
class CredentialSource {
  public:
    explicit CredentialSource(std::function<RedisCredentials()> function) : function_{std::move(function)} {}
    CredentialSource(const CredentialSource&) = delete;
    CredentialSource& operator=(const CredentialSource&) = delete;
    /// Waits for a running call. The function may refer to objects that are destroyed right after the
    /// connection.
    ~CredentialSource() { join(); }

    /// Returns the credentials, or a fault whose message starts with `where`.
    ///
    /// A call that exceeds the limit keeps running, and the next attempt uses its result. So slow calls do
    /// not pile up.
    [[nodiscard]] std::expected<RedisCredentials, Fault> ask(const std::string& where, const Limit& limit) {
        const auto fault = [&](Errc code, const std::string& why) {
            return std::unexpected{Fault::not_sent(code, where + "credentials: " + why)};
        };
        if (has_stale_result()) join();
        try {
            if (!thread_.joinable()) start();
        } catch (const std::system_error& error) {
            return fault(Errc::unreachable, std::string{"no thread: "} + error.what());
        }
        if (!wait(limit)) return fault(Errc::connect_timeout, "no answer before the deadline");
        join();
        if (!result_) {
            return fault(Errc::unreachable,
                         "the function threw an exception (its text may hold a secret, and is not shown)");
        }
        return *std::move(result_);
    }

  private:
    /// Whether the result has been waiting for so long that its token may have expired.
    [[nodiscard]] bool has_stale_result() const noexcept {
        constexpr Duration fresh_for = std::chrono::seconds{10};
        return ended_.load() && SteadyClock::now() - ended_at_ > fresh_for;
    }

    void start() {
        result_.reset();
        ended_.store(false);
        thread_ = start_thread([this] { call(); });
    }

    void call() {
        const os::CancellationDeferred deferred;  // so that the catch below sees only real exceptions
        try {
            result_ = function_();
        } catch (...) {  // NOLINT(bugprone-empty-catch): the empty result reports the failure
        }
        ended_at_ = SteadyClock::now();
        ended_.store(true);
        wakeup_.signal();
    }

    /// Waits for the call to end. Returns false if the limit passes first.
    [[nodiscard]] bool wait(const Limit& limit) {
        while (!ended_.load()) {
            const TimePoint now = SteadyClock::now();
            if (limit.has_passed(now)) return false;
            wakeup_.wait_for(limit.longest_sleep(now));
        }
        return true;
    }

    void join() noexcept {
        const os::CancellationDeferred deferred;
        if (thread_.joinable()) thread_.join();
    }

    std::function<RedisCredentials()> function_;
    // The thread owns result_ and ended_at_ until it sets ended_.
    std::optional<RedisCredentials> result_;
    TimePoint ended_at_;
    std::atomic<bool> ended_{false};
    Wakeup wakeup_;
    std::thread thread_;  // joinable from the start of a call until its result is taken
};

}  // namespace kunci::detail::redis
