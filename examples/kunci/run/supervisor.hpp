#pragma once

#include <kunci/lock_guard.hpp>
#include <kunci/time.hpp>

#include "../leftover.hpp"
#include "../options.hpp"
#include "outer_runs.hpp"
#include "service_manager.hpp"
#include "signals.hpp"
#include "terminal.hpp"
#include "watchdog.hpp"

#include <sys/signalfd.h>
#include <sys/types.h>

#include <atomic>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>

namespace kunci::command {

/// The process side of `kunci run`: its signals, its terminal, and the watchdog that runs the command. It
/// never talks to Redis. Only `lease_was_extended`, `refresh_has_failed`, `leftover` and `manager` are
/// thread-safe.
class Supervisor {
  public:
    /// How one run of the command went.
    struct Result {
        pid_t group = 0;                 ///< The command's process group; 0 if it never ran.
        int start_error = 0;             ///< The errno of exec.
        std::optional<int> status = {};  ///< The command's wait status.
        bool lost = false;               ///< The command was told to end, because its lease was ending.
        bool is_interrupted = false;     ///< kunci got SIGTERM, SIGINT or SIGQUIT while the command ran.
        bool had_terminal = false;       ///< It ended in the foreground, where only it gets Ctrl-C.

        [[nodiscard]] bool has_run() const { return group != 0; }
    };

    /// Throws `std::invalid_argument` for an invalid --grace. REQUIRES: the process has only one thread.
    Supervisor(const RunOptions& options, OuterRuns around_job);

    /// Calls `work` on another thread and returns its result. Handles signals meanwhile. A signal that ends
    /// kunci requests a stop on the token that `work` gets.
    auto while_hearing_signals(const auto& work) {
        std::atomic<bool> is_done{false};
        auto result = std::async(std::launch::async, [&] {
            const auto announce = [this](std::atomic<bool>* done) {
                *done = true;
                bell_.ring();
            };
            const std::unique_ptr<std::atomic<bool>, decltype(announce)> at_the_end{&is_done, announce};
            return work(cancel_.get_token());
        });
        while (!is_done) await(manager_.keep_alive());
        return result.get();
    }

    /// Runs the command, and returns when its whole job has ended. REQUIRES: `can_run()`.
    [[nodiscard]] Result run_command(const LockGuard& guard);
    /// False once the watchdog has ended. Without --restart, it ends with the first job.
    [[nodiscard]] bool can_run() const { return !watchdog_.has_ended(); }

    void lease_was_extended() const { bell_.ring(); }
    void refresh_has_failed(const std::string& reason);

    /// Returns a process that keeps the job going after the command has ended, if one is known.
    [[nodiscard]] std::optional<Leftover> leftover() const;

    /// The signal that has told kunci to end, or 0. While the command runs, signals are meant for that, and
    /// only count here with --restart.
    [[nodiscard]] int ended_by() const { return ended_by_; }

    /// If Ctrl-C ended the command, kills this process with SIGINT and does not return. A shell aborts its
    /// script only if its child died of SIGINT and the shell received the signal too.
    /// REQUIRES: all other work is done.
    void die_if_interrupted(int exit_code) const;

    [[nodiscard]] const ServiceManager& manager() const { return manager_; }

  private:
    void await(Duration longest);
    [[nodiscard]] Duration until_next_look_at_lease(TimePoint known_end) const;
    [[nodiscard]] Duration until_leftovers_are_reported();
    [[nodiscard]] bool ends_kunci(int signal) const;
    void take(const signalfd_siginfo& signal);
    void take(const Watchdog::Report& report);
    void report_end();
    void follow_stop(int signal);
    void replace_watchdog();

    const RunOptions& options_;
    const Duration grace_;
    const Signals signals_;   // must be constructed before any thread, and before the watchdog, which uses it
    ServiceManager manager_;  // before the watchdog, which passes the environment on
    const Bell bell_;
    const Terminal terminal_;
    Watchdog watchdog_;
    std::stop_source cancel_;

    Result result_;
    bool is_running_ = false;  // the watchdog has the order to start, and the job is not over
    std::optional<TimePoint> report_leftovers_at_;
    TimePoint end_ = TimePoint::max();  // when --max-hold ends
    int ended_by_ = 0;
    bool told_to_stop_ = false;  // this process received SIGTSTP
    bool interrupted_ = false;   // this process received SIGINT from the terminal

    std::atomic<pid_t> leftover_ = 0;
    std::mutex mutex_;
    std::string last_trouble_;  // guarded by mutex_
};

}  // namespace kunci::command
