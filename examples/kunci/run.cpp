// `kunci run`: takes the lock, has the watchdog run the command, keeps the lock meanwhile, and gives it back.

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
        ::prctl(PR_SET_CHILD_SUBREAPER, 1);  // inherits from the watchdog if somebody kills that
    }

    void work() {
        ServerOptions servers = options_.servers;
        servers.client.observer = this;
        if (servers.client.label.empty()) servers.client.label = default_label();
        try {
            with_locks(servers, [this](LockOperations& locks) { work(locks); });
        } catch (const WaitCancelled&) {  // NOLINT(bugprone-empty-catch)
            // By a signal, which tells the exit code.
        }
    }

    /// What the process is to end with, as far as `work()` has come.
    [[nodiscard]] int exit_code() const {
        if (ended_by_ != 0) return exit_code::signalled + ended_by_;
        if (start_error_ != 0) return start_error_ == ENOENT ? exit_code::not_found : exit_code::not_runnable;
        if (lost_) return options_.lost_exit_code;
        if (!status_) return options_.trouble_exit_code;
        return WIFSIGNALED(*status_) ? exit_code::signalled + WTERMSIG(*status_) : WEXITSTATUS(*status_);
    }

    /// Does not return if Ctrl-C has ended the command: a shell ends the script that it runs only if it sees that what it has
    /// started has died of that, and has heard it itself. REQUIRES: there is nothing else to do.
    void die_if_interrupted() const {
        if (exit_code() != exit_code::signalled + SIGINT) return;
        if (interrupted_ || had_terminal_) Signals::suffer(SIGINT, had_terminal_ ? 0 : ::getpid());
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
            // It has not run, so nobody needs to be kept from it: a token that is made of its strings knows of no `hold_at_least`.
            const LockToken token = guard.token();
            std::error_code ignored;
            static_cast<void>(locks.release(LockToken{token.key(), token.token()}, ignored));
            return;
        }
        if (slot) slot->use();
        give_back(guard);
    }

    /// On a thread of its own, while this one listens to signals.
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
            await(until_leftovers_are_told());
            if (bell_.take()) extend();
            if (guard.stop_token().stop_requested()) watchdog_.lose();
        }
        if (watchdog_.was_killed()) replace_watchdog();
        terminal_.take_if_abandoned();
    }

    [[nodiscard]] static bool has_only_terminals() {
        return ::isatty(STDIN_FILENO) == 1 && ::isatty(STDOUT_FILENO) == 1 && ::isatty(STDERR_FILENO) == 1;
    }

    /// In milliseconds, for poll(2). That the command has ended is no news, but that we have not is after a while.
    [[nodiscard]] int until_leftovers_are_told() {
        if (!status_ || leftovers_told_) return -1;
        const Duration left = saturating_until(SteadyClock::now(), ended_at_ + 3s);
        const auto milliseconds = std::chrono::ceil<std::chrono::milliseconds>(left).count();
        if (milliseconds > 0) return static_cast<int>(milliseconds);
        say("the command has ended, but processes that it has started have not; the lock is kept for them");
        leftovers_told_ = true;
        return -1;
    }

    /// Somebody has killed it, and the kernel the command with it, but not what that has started.
    void replace_watchdog() {
        say("somebody has killed the process that watches over the command" +
            std::string{group_ != 0 ? ", and so the command" : ", which has not run"});
        if (group_ == 0) return;
        Job job;
        for (auto left = job.look(group_); !left.are_over; left = job.look(group_)) {
            for (const pid_t group : left.groups) ::kill(-group, SIGKILL);
            await(10);  // reaps them
        }
        if (!status_) status_ = SIGKILL;
        terminal_.hand_over(group_, ::getpgrp());
    }

    /// What could not be released now is tried once more when the client ends; and otherwise ends with its ttl.
    void give_back(LockGuard& guard) {
        std::error_code error;
        const bool was_ours = guard.release(error);
        if (error) {
            say("the lock " + options_.key +
                " could not be released, and may live on for its ttl: " + error.message());
        } else if (!was_ours && !std::exchange(lost_, true)) {
            say("the lock " + options_.key + " was lost while the command ran");
        }
    }

    /// Waits for a signal, a report or the bell, and deals with the first two.
    void await(int milliseconds) {
        std::array<pollfd, 3> interests{{{signals_.descriptor(), POLLIN, 0},
                                         {watchdog_.descriptor(), POLLIN, 0},
                                         {bell_.descriptor(), POLLIN, 0}}};
        if (watchdog_.has_ended()) interests[1].fd = -1;  // it would be readable for ever
        ::poll(interests.data(), interests.size(), milliseconds);
        // One at a time, so that a storm of them starves nobody.
        if (const auto signal = signals_.next()) take(*signal);
        while (const auto report = watchdog_.next()) take(*report);
    }

    void take(const signalfd_siginfo& signal) {
        const int number = static_cast<int>(signal.ssi_signo);
        switch (number) {
            case SIGCHLD:
                watchdog_.reap_children();
                return;
            case SIGPIPE:  // these are about this process alone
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
        if (is_started_) {
            watchdog_.pass_on(number);
        } else if (number == SIGTSTP) {
            Signals::suffer(number, ::getpid());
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
                // They are the command's: who reads what it writes hears when it closes them.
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
                tell_end();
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

    void tell_end() {
        lost_ = true;
        std::string reason = " cannot be kept";
        if (SteadyClock::now() >= end_) {
            reason = " has been held for --max-hold";
        } else if (const std::lock_guard lock{mutex_}; !last_trouble_.empty()) {
            reason += " (" + last_trouble_ + ')';
        }
        say("the lock " + options_.key + reason + "; the command is being ended");
    }

    /// The command was stopped. A shell knows only this process, and has to see it stopped if the terminal has done it.
    void follow_stop(int signal) {
        const bool wants_terminal = signal == SIGTTIN || signal == SIGTTOU;
        if (wants_terminal && terminal_.hand_over(::getpgrp(), group_)) return watchdog_.pass_on(SIGCONT);
        const bool was_told = std::exchange(told_to_stop_, false);
        const bool had_terminal = signal != SIGSTOP && terminal_.hand_over(group_, ::getpgrp());
        // Whoever has stopped it alone also continues it.
        if (!wants_terminal && !had_terminal && !was_told) return;
        if (is_watched()) say("stopped; the lock, and with it the command, ends after its ttl");
        // Ctrl-Z in our own group has reached all of it; what the command's group was told only that knows.
        const bool continued = Signals::suffer(signal, had_terminal || wants_terminal ? 0 : ::getpid());
        if (had_terminal) terminal_.hand_over(::getpgrp(), group_);
        // Without a shell nobody could ever continue us. The kernel says the same to jobs that have lost theirs.
        if (!continued && wants_terminal) watchdog_.pass_on(SIGHUP);
        watchdog_.pass_on(SIGCONT);
    }

    const RunOptions& options_;
    const Duration grace_;
    const Signals signals_;  // before the first thread, and before the watchdog, which needs them
    const Bell bell_;
    const Terminal terminal_;
    Watchdog watchdog_;
    std::stop_source cancel_;

    int ended_by_ = 0;                    // the signal that has ended the wait
    bool is_started_ = false;             // the command, or it will be at once
    int start_error_ = 0;                 // the errno of exec
    pid_t group_ = 0;                     // of the command; 0: it has never run
    std::optional<int> status_;           // what it has ended with
    TimePoint ended_at_;                  // the command
    TimePoint end_ = (TimePoint::max)();  // of --max-hold
    bool lost_ = false;
    bool leftovers_told_ = false;
    bool told_to_stop_ = false;  // with the whole job
    bool interrupted_ = false;   // from the terminal; we have heard it,
    bool had_terminal_ = false;  // or only the command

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
        if (is_watched()) say(busy.what());  // for a cron job that is no news
        return options.busy_exit_code;
    } catch (const std::system_error& trouble) {
        say(trouble.what());
        return options.trouble_exit_code;
    }
}

}  // namespace kunci::command
