#pragma once

#include <kunci/time.hpp>

#include "../messages.hpp"
#include "job.hpp"
#include "outer_runs.hpp"
#include "signal_filter.hpp"
#include "signals.hpp"
#include "timer.hpp"
#include "watchdog.hpp"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

using namespace std::chrono_literals;

/// The watchdog process during one run of the command. Single-threaded. It outlives kunci if necessary.
class Watch {
  public:
    Watch(int channel, const Watchdog::Plan& plan, const Signals& signals, const Timer& timer)
        : channel_{channel},
          signals_{signals},
          timer_{timer},
          outer_runs_{plan.outer_runs},
          grace_{plan.grace},
          repeats_{plan.repeats} {
        for (const std::string& argument : plan.command)
            arguments_.push_back(const_cast<char*>(argument.c_str()));  // NOLINT: execvp
        arguments_.push_back(nullptr);
    }

    /// Returns when the job is over. The result is true if kunci may start the command again.
    [[nodiscard]] bool run() {
        while (!is_over()) {
            await();
            take_orders();
            take_children();
            while (const auto verdict = filter_.next(SteadyClock::now())) take(*verdict);
            keep_time();
        }
        filter_.witness().end();
        take_children();  // reaps the children that have exited meanwhile
        if (!repeats_ || exec_failed_ || channel_ < 0) return false;
        send_report(Report::Kind::over, 0);
        return true;
    }

  private:
    using Order = Watchdog::Order;
    using Report = Watchdog::Report;

    void await() const {
        timer_.set(std::min(next_wakeup(), filter_.next_wakeup()));
        std::array<pollfd, 3> interests{
            {{signals_.descriptor(), POLLIN, 0}, {timer_.descriptor(), POLLIN, 0}, {channel_, POLLIN, 0}}};
        ::poll(interests.data(), interests.size(), -1);  // poll ignores a descriptor of -1
        timer_.clear();
    }

    [[nodiscard]] TimePoint next_wakeup() const {
        if (group_ == 0) return TimePoint::max();
        const TimePoint next = asked_to_end_ ? kill_at() : ask_at();
        if (!command_ended_) return next;
        // No signal tells that a process has become a daemon. That mostly happens just after its parent ends.
        const TimePoint now = SteadyClock::now();
        return std::min(next, now + std::clamp<Duration>(now - last_exit_at_, 2ms, 1s));
    }
    [[nodiscard]] TimePoint ask_at() const { return saturating_add(valid_until_, -grace_); }
    [[nodiscard]] TimePoint kill_at() const {
        return std::max(kill_again_at_, std::min(last_chance_, saturating_add(valid_until_, -grace_ / 10)));
    }

    void take_orders() {
        Order order{};
        while (channel_ >= 0) {
            const ssize_t got = ::recv(channel_, &order, sizeof order, MSG_DONTWAIT);
            if (got < 0) return;
            if (got == 0) {  // kunci has exited or closed the channel
                ::close(channel_);
                channel_ = -1;
                lose();
                return;
            }
            carry_out(order);
        }
    }

    void carry_out(const Order& order) {
        switch (order.kind) {
            case Order::Kind::extend:
                valid_until_ = TimePoint{Duration{order.value}};
                break;
            case Order::Kind::holder:
                outer_runs_.pass_on(order.value);
                break;
            case Order::Kind::start:
            case Order::Kind::start_in_foreground:
                start(order.value, order.kind == Order::Kind::start_in_foreground);
                break;
            case Order::Kind::signal:
                pass_on(static_cast<int>(order.value));
                break;
            case Order::Kind::filtered_signal:
                filter_.add(static_cast<int>(order.value), SteadyClock::now());
                break;
            case Order::Kind::lose:
                lose();
                break;
        }
    }

    void start(std::int64_t fencing_token, bool in_foreground) {
        if (SteadyClock::now() >= ask_at()) {  // too late: kunci was stopped after it acquired the lock
            send_report(Report::Kind::ending, 0);
            is_too_late_ = true;
            return;
        }
        ::unsetenv("KUNCI_FENCING_TOKEN");  // may be inherited from an outer `kunci run`
        if (fencing_token != 0) ::setenv("KUNCI_FENCING_TOKEN", std::to_string(fencing_token).c_str(), 1);
        const pid_t watchdog = ::getpid();
        // The child shares our memory until it execs, or until it has set `exec_failed_` and exited.
        // NOLINTNEXTLINE(clang-analyzer-security.insecureAPI.vfork,bugprone-unsafe-functions): posix_spawn has no PR_SET_PDEATHSIG
        const pid_t command = ::vfork();
        // NOLINTNEXTLINE(clang-analyzer-unix.Vfork): it makes system calls only
        if (command == 0) become_command(watchdog, in_foreground);
        if (command < 0) {
            send_report(Report::Kind::not_started, errno);
            exec_failed_ = true;
        }
        if (exec_failed_) return;
        group_ = command;
        filter_.witness().start();  // not earlier: it must not hear a signal that the command has missed
        if (!repeats_) detach({STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO});
    }

    [[noreturn]] void become_command(pid_t watchdog, bool in_foreground) {
        ::setpgid(0, 0);
        const pid_t in_front = in_foreground ? ::tcgetpgrp(STDIN_FILENO) : 0;
        if (in_foreground) ::tcsetpgrp(STDIN_FILENO, ::getpid());
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (::getppid() != watchdog) ::_exit(1);  // the watchdog died before the prctl took effect
        // Report before the exec: kunci must know of the command even if the watchdog is killed right after
        // the exec.
        send_report(Report::Kind::started, ::getpid());
        signals_.restore();
        ::execvp(arguments_.front(), arguments_.data());
        send_report(Report::Kind::not_started, errno);
        exec_failed_ = true;
        if (in_foreground) ::tcsetpgrp(STDIN_FILENO, in_front);
        ::_exit(1);
    }

    void take_children() {
        static_cast<void>(signals_.next());  // the signal only wakes us; waitpid has the details
        int status = 0;
        for (pid_t child = 0; (child = ::waitpid(-1, &status, WNOHANG | WUNTRACED)) > 0;) {
            if (!WIFSTOPPED(status)) {
                take_exit(child, status);
            } else if (child == group_) {
                send_report(Report::Kind::stopped, WSTOPSIG(status));
            }
        }
    }

    void take_exit(pid_t child, int status) {
        last_exit_at_ = SteadyClock::now();
        if (child == filter_.witness().process()) filter_.witness_has_ended(status, last_exit_at_);
        if (child != group_ || std::exchange(command_ended_, true)) return;
        send_report(Report::Kind::ended, status);
        const bool has_hung_up =
            WIFSIGNALED(status) ? WTERMSIG(status) == SIGHUP : WEXITSTATUS(status) == 128 + SIGHUP;
        if (has_hung_up && sessions_at_hangup_ && passed_on_ == 0) {
            job_.pin(*sessions_at_hangup_);
            passed_on_ = SIGHUP;
        }
        // If a signal to every process has ended the command, the filter may not know of it yet.
        settled_at_ = status == 0 && !repeats_ ? last_exit_at_ : last_exit_at_ + SignalFilter::delay;
        signal_other_groups();
    }

    void take(const SignalFilter::Verdict& verdict) {
        if (!verdict.is_heard) return pass_on(verdict.signal);
        if (!ends_jobs(verdict.signal)) return;
        // The signal makes orphans, which cannot be told from daemons. All were told to end. A scan would miss
        // a process whose parent is just dying.
        job_.pin_all();
        is_told_to_end_ = true;
    }

    [[nodiscard]] Job::Processes scan() {
        Witness& witness = filter_.witness();
        Job::Processes left = job_.scan(group_, witness.process());
        const bool sees_none = left.are_hidden || (left.are_over && !left.has_daemons);
        if (!sees_none || witness.process() == 0) return left;
        witness.end();  // so that the kernel can tell whether there are children that /proc does not show
        return job_.scan(group_);
    }

    /// SIGHUP is not among them, because it often means "reload".
    [[nodiscard]] static bool ends_jobs(int signal) {
        return signal == SIGTERM || signal == SIGINT || signal == SIGQUIT || signal == SIGKILL;
    }

    /// Forwards the signal that ended the command to the job's other process groups.
    void signal_other_groups() {
        if (passed_on_ == 0) return;
        for (const pid_t group : scan().groups) {
            if (group != group_) deliver(group, passed_on_);
        }
    }

    void keep_time() {
        if (group_ == 0) return;
        const TimePoint now = SteadyClock::now();
        if (now >= ask_at()) ask_to_end();
        if (repeats_ && command_ended_ && now >= settled_at_ && !is_told_to_end_) end_leftovers(now);
        if (now < kill_at()) return;
        send(SIGKILL);
        kill_again_at_ = now + 100ms;  // catches processes that were being forked
    }

    /// The workers of a crashed daemon would otherwise keep the lock, and no machine would lead.
    void end_leftovers(TimePoint now) {
        last_chance_ = std::min(last_chance_, now + grace_);
        asked_to_end_ = true;
        send(SIGTERM);
        send(SIGCONT);
    }

    void lose() {
        if (group_ == 0) return;  // the order may be meant for the run before
        last_chance_ = std::min(last_chance_, SteadyClock::now() + std::min(grace_, Duration{1s}));
        ask_to_end();
    }

    void ask_to_end() {
        if (std::exchange(asked_to_end_, true)) return;
        send_report(Report::Kind::ending, 0);
        send(SIGTERM);
        send(SIGCONT);  // a stopped process does not handle SIGTERM
    }

    /// Sends `signal` to every process of the job. The command may be a shell whose children do the work.
    void send(int signal) {
        Job::Processes left = scan();
        if (ends_jobs(signal)) {
            job_.pin(left.sessions);
            is_told_to_end_ = true;
        }
        if (!command_ended_) left.groups.insert(group_);  // after that, the id may have been reused
        for (const pid_t group : left.groups) deliver(group, signal);
        if (left.are_hidden && !std::exchange(hidden_reported_, true)) send_report(Report::Kind::hidden, 0);
    }

    /// Forwards a signal from the user. A process with its own group gets the signal only after the command
    /// has ended. Until then its parent may forward the signal itself, and many programs take a second signal
    /// as an order to abort at once.
    void pass_on(int signal) {
        if (group_ == 0) return;
        if (command_ended_) return send(signal);
        if (ends_jobs(signal)) {
            job_.pin(scan().sessions);
            passed_on_ = signal;
            is_told_to_end_ = true;
        }
        if (signal == SIGHUP) sessions_at_hangup_ = scan().sessions;
        deliver(group_, signal);
    }

    void deliver(pid_t group, int signal) {
        const bool failed = ::kill(-group, signal) != 0 && errno == EPERM;
        if (failed && !std::exchange(unkillable_, true)) send_report(Report::Kind::unkillable, 0);
    }

    /// True if no process that needs the lock is left.
    [[nodiscard]] bool is_over() {
        if (group_ == 0) return channel_ < 0 || exec_failed_ || is_too_late_;
        if (!command_ended_) return false;
        const Job::Processes left = scan();
        if (left.first != 0 && left.first != std::exchange(leftover_, left.first))
            send_report(Report::Kind::leftover, leftover_);
        const bool is_settled = SteadyClock::now() >= settled_at_ && !filter_.holds_any();
        return left.are_over && (!left.has_daemons || is_settled);
    }

    void send_report(Report::Kind kind, std::int64_t value) const {
        const Report report{kind, value};
        ::send(channel_, &report, sizeof report, MSG_NOSIGNAL | MSG_DONTWAIT);
    }

    int channel_;  // -1 once kunci has closed its end
    const Signals& signals_;
    const Timer& timer_;
    const OuterRuns& outer_runs_;
    Duration grace_;
    bool repeats_;
    std::vector<char*> arguments_;
    volatile bool exec_failed_ = false;  // set by the child
    pid_t group_ = 0;                    // the command's group and process id; 0 if not started
    pid_t leftover_ = 0;                 // the last one reported
    Job job_;
    SignalFilter filter_;
    bool is_too_late_ = false;
    bool command_ended_ = false;
    int passed_on_ = 0;  // the last terminating signal forwarded to the command
    std::optional<std::set<pid_t>> sessions_at_hangup_;  // pinned if the command dies of that signal
    bool is_told_to_end_ = false;                        // by any means
    bool asked_to_end_ = false;                          // by the watchdog, which then also kills
    bool unkillable_ = false;
    bool hidden_reported_ = false;
    TimePoint valid_until_ = TimePoint::max();
    TimePoint last_chance_ = TimePoint::max();
    TimePoint kill_again_at_ = TimePoint::min();
    TimePoint settled_at_;    // from then on, orphans in other sessions are daemons
    TimePoint last_exit_at_;  // of any child
};

/// The life of the watchdog process.
[[noreturn]] inline void be_watchdog(int channel, const Watchdog::Plan& plan, const Signals& signals,
                                     const Timer& timer) noexcept {
    // Use a separate process group, so that signals meant for the job do not stop or kill the watchdog.
    ::setpgid(0, 0);
    ::prctl(PR_SET_NAME, "lock-watchdog");
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);  // orphaned descendants become our children
    while (Watch{channel, plan, signals, timer}.run()) {
    }
    ::_exit(0);
}

}  // namespace kunci::command
