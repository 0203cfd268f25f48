// `kunci run`: acquires the lock, keeps it alive while the watchdog runs the command, and releases it.

#include <kunci/kunci.hpp>

#include "job.hpp"
#include "messages.hpp"
#include "options.hpp"
#include "servers.hpp"
#include "signals.hpp"
#include "slots.hpp"
#include "terminal.hpp"
#include "watchdog.hpp"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::command {

namespace {

using namespace std::chrono_literals;

/// "host:process"
[[nodiscard]] std::string default_label() {
    std::array<char, HOST_NAME_MAX + 1> host{};
    ::gethostname(host.data(), host.size() - 1);
    return host.data() + (':' + std::to_string(::getpid()));
}

class Run final : public Observer {
  public:
    explicit Run(const RunOptions& options)
        : options_{options}, grace_{grace_of(options)}, watchdog_{options.command, grace_, signals_} {
        ::prctl(PR_SET_CHILD_SUBREAPER, 1);  // adopts the watchdog's children if the watchdog is killed
    }

    void work() {
        ServerOptions servers = options_.servers;
        servers.client.observer = this;
        if (servers.client.label.empty()) servers.client.label = default_label();
        try {
            with_locks(servers, [this](LockOperations& locks) { work(locks); });
        } catch (const WaitCancelled&) {  // NOLINT(bugprone-empty-catch)
            // A signal cancelled the wait. That signal determines the exit code.
        }
    }

    /// Returns the exit code of the process, based on how far `work()` got.
    [[nodiscard]] int exit_code() const {
        if (ended_by_ != 0) return exit_code::signalled + ended_by_;
        if (start_error_ != 0) return start_error_ == ENOENT ? exit_code::not_found : exit_code::not_runnable;
        if (lost_) return options_.lost_exit_code;
        if (!status_) return options_.trouble_exit_code;
        return WIFSIGNALED(*status_) ? exit_code::signalled + WTERMSIG(*status_) : WEXITSTATUS(*status_);
    }

    /// If Ctrl-C ended the command, kills this process with SIGINT and does not return. A shell aborts its
    /// script only if its child died of SIGINT and the shell received the signal too.
    /// REQUIRES: all other work is done.
    void die_if_interrupted() const {
        if (exit_code() != exit_code::signalled + SIGINT) return;
        if (interrupted_ || had_terminal_) Signals::send_and_receive(SIGINT, had_terminal_ ? 0 : ::getpid());
    }

    void on_event(const Event& event) override {
        switch (event.kind) {
            case Event::Kind::refreshed:
                bell_.ring();
                break;
            case Event::Kind::waiting:
                if (is_watched()) say("waiting for " + options_.key + ", which is held by somebody else");
                break;
            case Event::Kind::trouble:
                say("still waiting for " + options_.key + ": " + reason_of(event));
                break;
            case Event::Kind::refresh_failed: {
                const std::lock_guard lock{mutex_};
                last_trouble_ = reason_of(event);
                break;
            }
            default:
                break;
        }
    }

  private:
    [[nodiscard]] static Duration grace_of(const RunOptions& options) {
        const Duration ttl = options.lock.ttl;
        if (!options.grace) return ttl / 4;
        const Duration grace = options.grace->value();
        if (grace <= Duration::zero() || grace > ttl / 2) {
            throw std::invalid_argument("kunci: --grace must be more than 0, and at most half of --ttl");
        }
        return grace;
    }

    [[nodiscard]] static std::string reason_of(const Event& event) {
        const std::string what = event.error.message();
        return event.detail.empty() ? what : what + ": " + std::string{event.detail};
    }

    void work(LockOperations& locks) {
        locks.validate(options_.key, options_.lock);
        std::optional<Slot> slot;
        LockGuard guard = acquire(locks, slot);
        if (ended_by_ == 0) supervise(guard);
        if (group_ == 0) {
            // The command never ran, so `hold_at_least` must not apply. A token rebuilt from its strings
            // ignores that option.
            const LockToken token = guard.token();
            std::error_code ignored;
            static_cast<void>(locks.release(LockToken{token.key(), token.token()}, ignored));
            return;
        }
        if (slot) slot->use();
        release_lock(guard);
    }

    /// Acquires the lock on another thread, while the calling thread handles signals.
    LockGuard acquire(LockOperations& locks, std::optional<Slot>& slot) {
        std::future<LockGuard> result = std::async(std::launch::async, [&] {
            const auto ring = [](const Bell* bell) { bell->ring(); };
            const std::unique_ptr<const Bell, decltype(ring)> at_the_end{&bell_, ring};
            LockOptions wanted = options_.lock;
            wanted.cancel = cancel_.get_token();
            if (options_.once_per > TimeSpan{}) slot.emplace(locks, options_, wanted.cancel);
            return locks.lock(options_.key, wanted);
        });
        while (!bell_.take()) await(-1);
        return result.get();
    }

    void supervise(const LockGuard& guard) {
        const std::stop_callback wake_at_loss{guard.stop_token(), [this] { bell_.ring(); }};
        if (options_.lock.max_hold) end_ = saturating_add(SteadyClock::now(), *options_.lock.max_hold);
        const auto extend = [&] {
            watchdog_.extend((std::min)(guard.valid_until(), saturating_add(end_, grace_)));
        };
        extend();
        watchdog_.start(guard.fencing_token(), terminal_.is_of(::getpgrp()) && has_only_terminals());
        is_started_ = true;
        while (!watchdog_.has_ended()) {
            await(until_leftovers_are_reported());
            if (bell_.take()) extend();
            if (guard.stop_token().stop_requested()) watchdog_.lose();
        }
        if (watchdog_.was_killed()) replace_watchdog();
        terminal_.take_if_abandoned();
    }

    [[nodiscard]] static bool has_only_terminals() {
        return ::isatty(STDIN_FILENO) == 1 && ::isatty(STDOUT_FILENO) == 1 && ::isatty(STDERR_FILENO) == 1;
    }

    /// Returns the timeout for poll(2), in milliseconds. If the command's descendants are still running 3 s
    /// after it ended, prints a notice once.
    [[nodiscard]] int until_leftovers_are_reported() {
        if (!status_ || leftovers_reported_) return -1;
        const Duration left = saturating_until(SteadyClock::now(), ended_at_ + 3s);
        const auto milliseconds = std::chrono::ceil<std::chrono::milliseconds>(left).count();
        if (milliseconds > 0) return static_cast<int>(milliseconds);
        say("the command has ended, but processes that it has started have not; the lock is kept for them");
        leftovers_reported_ = true;
        return -1;
    }

    /// Kills the command's descendants after the watchdog was killed. The kernel has killed only the command
    /// itself.
    void replace_watchdog() {
        say("somebody has killed the process that watches over the command" +
            std::string{group_ != 0 ? ", and so the command" : ", which has not run"});
        if (group_ == 0) return;
        Job job;
        for (auto left = job.scan(group_); !left.are_over; left = job.scan(group_)) {
            job.pin(left);
            for (const pid_t group : left.groups) ::kill(-group, SIGKILL);
            await(10);  // reaps them
        }
        if (!status_) status_ = SIGKILL;
        terminal_.hand_over(group_, ::getpgrp());
    }

    /// Releases the lock. A failed release is retried once more when the client is destroyed. If that fails
    /// too, the lock expires after its ttl.
    void release_lock(LockGuard& guard) {
        std::error_code error;
        const bool was_ours = guard.release(error);
        if (error) {
            say("the lock " + options_.key +
                " could not be released, and may live on for its ttl: " + error.message());
        } else if (!was_ours && !std::exchange(lost_, true)) {
            say("the lock " + options_.key + " was lost while the command ran");
        }
    }

    /// Waits for a signal, a watchdog report or the bell. Handles signals and reports, but not the bell.
    void await(int milliseconds) {
        std::array<pollfd, 3> interests{{{signals_.descriptor(), POLLIN, 0},
                                         {watchdog_.descriptor(), POLLIN, 0},
                                         {bell_.descriptor(), POLLIN, 0}}};
        if (watchdog_.has_ended()) interests[1].fd = -1;  // it would always be readable
        ::poll(interests.data(), interests.size(), milliseconds);
        // One signal per call, so that a flood of signals cannot starve the other work.
        if (const auto signal = signals_.next()) take(*signal);
        while (const auto report = watchdog_.next()) take(*report);
    }

    void take(const signalfd_siginfo& signal) {
        const int number = static_cast<int>(signal.ssi_signo);
        switch (number) {
            case SIGCHLD:
                watchdog_.reap_children();
                return;
            case SIGPIPE:  // these concern only this process
            case SIGTTIN:
            case SIGTTOU:
                return;
            case SIGINT:
                interrupted_ = signal.ssi_code == SI_KERNEL;
                break;
            case SIGTSTP:
                told_to_stop_ = true;
                break;
            default:
                break;
        }
        if (is_started_ && signal.ssi_code == SI_KERNEL) {  // the terminal signals only our own group
            watchdog_.pass_on(number);
        } else if (is_started_) {
            watchdog_.pass_on_unless_heard(number);
        } else if (number == SIGTSTP) {
            Signals::send_and_receive(number, ::getpid());
        } else if (number != SIGCONT && number != SIGWINCH && number != SIGURG &&
                   !Signals::is_ignored(number)) {
            ended_by_ = number;
            cancel_.request_stop();
        }
    }

    void take(const Watchdog::Report& report) {
        using Kind = Watchdog::Report::Kind;
        switch (report.kind) {
            case Kind::started:
                group_ = static_cast<pid_t>(report.value);
                // Only the command keeps these streams open, so that a reader sees EOF when the command
                // closes them.
                detach({STDIN_FILENO, STDOUT_FILENO});
                break;
            case Kind::not_started:
                group_ = 0;
                start_error_ = static_cast<int>(report.value);
                say("cannot run " + options_.command.front() + ": " +
                    std::generic_category().message(start_error_));
                break;
            case Kind::stopped:
                follow_stop(static_cast<int>(report.value));
                break;
            case Kind::ending:
                report_end();
                break;
            case Kind::protected_:
                say("the command runs as another user, and cannot be ended: let that one run kunci");
                break;
            case Kind::hidden:
                say("processes have left the command's group, and cannot be ended without /proc; waiting for "
                    "them");
                break;
            case Kind::ended:
                status_ = static_cast<int>(report.value);
                ended_at_ = SteadyClock::now();
                had_terminal_ = terminal_.hand_over(group_, ::getpgrp());
                break;
        }
    }

    void report_end() {
        lost_ = true;
        std::string reason = " cannot be kept";
        if (SteadyClock::now() >= end_) {
            reason = " has been held for --max-hold";
        } else if (const std::lock_guard lock{mutex_}; !last_trouble_.empty()) {
            reason += " (" + last_trouble_ + ')';
        }
        say("the lock " + options_.key + reason + "; the command is being ended");
    }

    /// Handles a stop of the command. If the terminal caused the stop, this process stops too, because the
    /// shell watches only this process.
    void follow_stop(int signal) {
        const bool wants_terminal = signal == SIGTTIN || signal == SIGTTOU;
        if (wants_terminal && terminal_.hand_over(::getpgrp(), group_)) return watchdog_.pass_on(SIGCONT);
        const bool was_told = std::exchange(told_to_stop_, false);
        const bool had_terminal = signal != SIGSTOP && terminal_.hand_over(group_, ::getpgrp());
        // Another process stopped only the command, and is expected to continue it.
        if (!wants_terminal && !had_terminal && !was_told) return;
        if (is_watched()) say("stopped; the lock, and with it the command, ends after its ttl");
        // A Ctrl-Z sent to our own group has reached all its members already. A stop that the terminal sent
        // to the command's group has not, so it is forwarded to our whole group.
        const bool continued =
            Signals::send_and_receive(signal, had_terminal || wants_terminal ? 0 : ::getpid());
        if (had_terminal) terminal_.hand_over(::getpgrp(), group_);
        // We did not stop, because no shell is there to continue us. Send SIGHUP, as the kernel does to an
        // orphaned job.
        if (!continued && wants_terminal) watchdog_.pass_on(SIGHUP);
        watchdog_.pass_on(SIGCONT);
    }

    const RunOptions& options_;
    const Duration grace_;
    const Signals signals_;  // must be constructed before any thread, and before the watchdog, which uses it
    const Bell bell_;
    const Terminal terminal_;
    Watchdog watchdog_;
    std::stop_source cancel_;

    int ended_by_ = 0;                    // the signal that cancelled the wait for the lock
    bool is_started_ = false;             // the watchdog was ordered to start the command
    int start_error_ = 0;                 // the errno of exec
    pid_t group_ = 0;                     // the command's process group; 0 if it never ran
    std::optional<int> status_;           // the command's wait status
    TimePoint ended_at_;                  // when the command ended
    TimePoint end_ = (TimePoint::max)();  // when --max-hold ends
    bool lost_ = false;
    bool leftovers_reported_ = false;
    bool told_to_stop_ = false;  // this process received SIGTSTP
    bool interrupted_ = false;   // this process received SIGINT from the terminal
    bool had_terminal_ = false;  // the command ended in the foreground, where only it gets Ctrl-C

    std::mutex mutex_;
    std::string last_trouble_;  // guarded by mutex_
};

}  // namespace

int run(const RunOptions& options) {
    ::setenv("KUNCI_KEY", options.key.c_str(), 1);  // NOLINT(concurrency-mt-unsafe): there is one thread
    try {
        Run run{options};
        run.work();
        run.die_if_interrupted();
        return run.exit_code();
    } catch (const LockAcquisitionFailed& busy) {
        if (is_watched()) say(busy.what());  // expected in a cron job, so silent there
        return options.busy_exit_code;
    } catch (const std::system_error& trouble) {
        say(trouble.what());
        return options.trouble_exit_code;
    }
}

}  // namespace kunci::command
