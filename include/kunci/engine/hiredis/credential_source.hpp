#pragma once

#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <system_error>
#include <thread>
#include <utility>

namespace kunci::hiredis_detail {

/// Calls `HiredisOptions::credentials` within a deadline. The function knows no deadline, so it runs on a thread of its own. One
/// thread at a time.
class CredentialSource {
  public:
    explicit CredentialSource(std::function<RedisCredentials()> function) : function_{std::move(function)} {}
    CredentialSource(const CredentialSource&) = delete;
    CredentialSource& operator=(const CredentialSource&) = delete;
    /// Waits for a call that is under way: the function may refer to objects that end right after the connection.
    ~CredentialSource() { join(); }

    [[nodiscard]] bool has_function() const noexcept { return static_cast<bool>(function_); }

    /// Sets `credentials`, or returns why there are none. `where` begins the fault's message.
    ///
    /// A call that outlasts the limit goes on, and the next attempt takes its result. So slow calls do not pile up.
    [[nodiscard]] std::optional<Fault> ask(RedisCredentials& credentials, const std::string& where,
                                           const Limit& limit) {
        const auto fault = [&](Errc code, const std::string& why) {
            return Fault::not_sent(code, where + "credentials: " + why);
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
        credentials = *std::move(result_);
        return std::nullopt;
    }

  private:
    /// A token that nobody has fetched for long may have expired.
    [[nodiscard]] bool has_stale_result() const noexcept {
        constexpr Duration fresh_for = std::chrono::seconds{10};
        return ended_.load() && SteadyClock::now() - ended_at_ > fresh_for;
    }

    void start() {
        result_.reset();
        ended_.store(false);
        thread_ = detail::start_thread([this] { call(); });
    }

    void call() {
        const detail::CancellationDeferred deferred;  // so whatever is caught below is an exception
        try {
            result_ = function_();
        } catch (...) {  // NOLINT(bugprone-empty-catch): the missing result tells it
        }
        ended_at_ = SteadyClock::now();
        ended_.store(true);
        wakeup_.signal();
    }

    /// Returns false if the limit comes before the call has ended.
    [[nodiscard]] bool wait(const Limit& limit) {
        while (!ended_.load()) {
            const TimePoint now = SteadyClock::now();
            if (limit.has_passed(now)) return false;
            wakeup_.wait_for(limit.longest_sleep(now));
        }
        return true;
    }

    void join() noexcept {
        const detail::CancellationDeferred deferred;
        if (thread_.joinable()) thread_.join();
    }

    std::function<RedisCredentials()> function_;
    std::optional<RedisCredentials> result_;  // belongs to the thread until ended_ is set, as does ended_at_
    TimePoint ended_at_;
    std::atomic<bool> ended_{false};
    Wakeup wakeup_;
    std::thread thread_;  // joinable from the start of a call until its result is taken
};

}  // namespace kunci::hiredis_detail
