#include "supervisor.hpp"

#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/time.hpp>

#include "../messages.hpp"
#include "job.hpp"
#include "process_tree.hpp"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/types.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::command {

namespace {

using namespace std::chrono_literals;

/// The lease is 90 % of the ttl. Without a heartbeat each second, or if a second is much of the ttl, up to 33 % have
/// passed when the next refresh is due. The grace must then be shorter. The default leaves 40 % for a failover and the
/// retries after it, and the longest leaves 16 % for a slow refresh.
[[nodiscard]] Duration grace_of(const RunOptions& options) {
    const Duration ttl = options.lock.ttl;
    const bool is_renewed_often = options.servers.client.heartbeat && ttl >= 4s;
    if (!options.grace) return is_renewed_often ? ttl / 4 : ttl / 6;
    const Duration grace = options.grace->value();
    if (grace <= Duration::zero() || grace > ttl / 2) {
        throw std::invalid_argument("kunci: --grace must be more than 0, and at most half of --ttl");
    }
    return is_renewed_often ? grace : std::min(grace, ttl / 5 * 2);
}

[[nodiscard]] bool has_only_terminals() {
    return ::isatty(STDIN_FILENO) == 1 && ::isatty(STDOUT_FILENO) == 1 && ::isatty(STDERR_FILENO) == 1;
}

[[nodiscard]] std::string failure_to_start(const std::string& program, int error) {
    const bool is_no_path = error == ENOENT || error == ENOTDIR || error == ENAMETOOLONG;
    const bool is_line = is_no_path && program.find_first_of(" \t\n;&|<>$=") != std::string::npos;
    return "cannot run " + without_passwords(program) + ": " + std::generic_category().message(error) +
           (is_line ? "; a command line needs a shell: write -c 'LINE', or -- sh -c 'LINE'" : "");
}

}  // namespace

Supervisor::Supervisor(const RunOptions& options, OuterRuns around_job)
    : options_{options},
      grace_{grace_of(options)},
      manager_{options.restart},
      watchdog_{{options.command, grace_, options.restart, std::move(around_job)}, signals_} {
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);  // adopts the watchdog's children if the watchdog is killed
}

Supervisor::Result Supervisor::run_command(const LockGuard& guard) {
    result_ = {};
    refresh_has_failed("");  // not at the end: the event of a loss may come after that
    const std::stop_callback wake_at_loss{guard.stop_token(), [this] { bell_.ring(); }};
    if (options_.lock.max_hold) end_ = saturating_add(SteadyClock::now(), *options_.lock.max_hold);
    const auto end_of_lease = [&] { return std::min(guard.valid_until(), saturating_add(end_, grace_)); };
    TimePoint known_end = end_of_lease();
    watchdog_.extend(known_end);
    watchdog_.set_holder(detail::scripts::holder_digest(guard.token().token()));
    // With --restart, Ctrl-C has to reach kunci. The command gets the terminal only when it reads from it.
    watchdog_.start(guard.fencing_token(),
                    !options_.restart && terminal_.is_of(::getpgrp()) && has_only_terminals());
    for (is_running_ = true; is_running_ && !watchdog_.has_ended();) {
        await(std::min(until_leftovers_are_reported(), until_next_look_at_lease(known_end)));
        // A lease that the server has denied ends at that moment. It would leave the command no time to exit.
        if (const TimePoint end = end_of_lease(); end != known_end && guard.held()) {
            known_end = end;
            watchdog_.extend(end);
        }
        if (guard.stop_token().stop_requested()) watchdog_.lose();
    }
    if (is_running_ && watchdog_.was_killed()) replace_watchdog();
    is_running_ = false;
    report_leftovers_at_.reset();
    leftover_ = 0;
    terminal_.take_if_abandoned();
    return result_;
}

void Supervisor::refresh_has_failed(const std::string& reason) {
    const std::lock_guard lock{mutex_};
    last_trouble_ = reason;
}

std::optional<Leftover> Supervisor::leftover() const {
    const pid_t process = leftover_;
    // Read anew each time, because the process may be about to become another program.
    const std::string name = process == 0 ? "" : ProcessTree::name_of(process);
    return name.empty() ? std::nullopt : std::optional{Leftover{process, name}};
}

void Supervisor::die_if_interrupted(int code) const {
    if (code != exit_code::signalled + SIGINT) return;
    if (interrupted_ || result_.had_terminal)
        Signals::send_and_receive(SIGINT, result_.had_terminal ? 0 : ::getpid());
}

/// Waits for a signal, a message or the bell, and handles the first two.
void Supervisor::await(Duration longest) {
    std::array<pollfd, 4> interests{{{signals_.descriptor(), POLLIN, 0},
                                     {watchdog_.descriptor(), POLLIN, 0},
                                     {manager_.descriptor(), POLLIN, 0},
                                     {bell_.descriptor(), POLLIN, 0}}};
    if (watchdog_.has_ended()) interests[1].fd = -1;  // it would always be readable
    const auto timeout = std::chrono::ceil<std::chrono::milliseconds>(std::clamp<Duration>(longest, 0s, 1h));
    ::poll(interests.data(), interests.size(), static_cast<int>(timeout.count()));
    // One signal per call, so that a flood of signals cannot starve the other work.
    if (const auto signal = signals_.next()) take(*signal);
    manager_.relay();
    while (const auto report = watchdog_.next()) take(*report);
    bell_.silence();
}

/// A heartbeat extends the lease without an event. The watchdog must hear of that before it ends the command. With the
/// default grace, the event of a refresh comes sooner than this look.
Duration Supervisor::until_next_look_at_lease(TimePoint known_end) const {
    const Duration left = saturating_until(SteadyClock::now(), saturating_add(known_end, -grace_));
    return left > Duration::zero() ? std::max<Duration>(left / 2, 50ms) : Duration::max();
}

/// Prints the notice when its time has come, and returns the time until then.
Duration Supervisor::until_leftovers_are_reported() {
    if (!report_leftovers_at_) return Duration::max();
    const Duration left = saturating_until(SteadyClock::now(), *report_leftovers_at_);
    if (left > Duration::zero()) return left;
    const std::optional<Leftover> first = leftover();
    say("the command has ended, but processes that it has started have not; the lock is kept for them" +
        (first ? ", such as " + first->text() : ""));
    report_leftovers_at_.reset();
    return Duration::max();
}

/// With --restart, SIGHUP and SIGUSR1 are meant for a daemon. They must not end a machine that is waiting.
bool Supervisor::ends_kunci(int signal) const {
    if (Signals::is_ignored(signal)) return false;
    if (!options_.restart) return !is_running_ && signal != SIGCONT && signal != SIGWINCH && signal != SIGURG;
    return signal == SIGTERM || signal == SIGINT || signal == SIGQUIT ||
           (signal == SIGHUP && terminal_.exists());
}

void Supervisor::take(const signalfd_siginfo& signal) {
    const int number = static_cast<int>(signal.ssi_signo);
    const bool is_from_terminal = signal.ssi_code == SI_KERNEL;
    if (number == SIGCHLD) return watchdog_.reap_children();
    if (number == SIGPIPE || number == SIGTTIN || number == SIGTTOU)
        return;  // these concern only this process
    if (number == SIGINT) interrupted_ = is_from_terminal;
    if (number == SIGTSTP) told_to_stop_ = is_running_;
    if (number == SIGTSTP && !is_running_) {
        Signals::send_and_receive(number, ::getpid());
    } else if (ends_kunci(number)) {
        ended_by_ = number;
        cancel_.request_stop();
    }
    if (!is_running_) return;
    if (number == SIGTERM || number == SIGINT || number == SIGQUIT) result_.is_interrupted = true;
    // The terminal signals only our own group, so the command cannot have heard it.
    is_from_terminal ? watchdog_.pass_on(number) : watchdog_.pass_on_unless_heard(number);
}

void Supervisor::take(const Watchdog::Report& report) {
    using Kind = Watchdog::Report::Kind;
    switch (report.kind) {
        case Kind::started:
            result_.group = static_cast<pid_t>(report.value);
            // Only the command keeps these streams open, so that a reader sees EOF when the command closes
            // them.
            detach({STDIN_FILENO, STDOUT_FILENO});
            break;
        case Kind::not_started:
            result_.group = 0;
            result_.start_error = static_cast<int>(report.value);
            say(failure_to_start(options_.command.front(), result_.start_error));
            break;
        case Kind::stopped:
            follow_stop(static_cast<int>(report.value));
            break;
        case Kind::ending:
            report_end();
            break;
        case Kind::unkillable:
            say("the command runs as another user, and cannot be ended: let that one run kunci");
            break;
        case Kind::hidden:
            say("processes have left the command's group, and cannot be ended without /proc; "
                "waiting for them");
            break;
        case Kind::ended:
            result_.status = static_cast<int>(report.value);
            result_.had_terminal = terminal_.hand_over(result_.group, ::getpgrp());
            report_leftovers_at_ = SteadyClock::now() + 3s;
            break;
        case Kind::leftover:
            leftover_ = static_cast<pid_t>(report.value);
            break;
        case Kind::over:
            is_running_ = false;
            break;
    }
}

void Supervisor::report_end() {
    result_.lost = true;
    std::string reason = " cannot be kept";
    if (SteadyClock::now() >= end_) {
        reason = " has been held for --max-hold";
    } else if (const std::lock_guard lock{mutex_}; !last_trouble_.empty()) {
        reason += " (" + last_trouble_ + ')';
    }
    say("the lock " + options_.key + reason + "; the command is being ended");
}

/// Handles a stop of the command. If the terminal caused the stop, this process stops too, because the shell
/// watches only this process.
void Supervisor::follow_stop(int signal) {
    const pid_t group = result_.group;
    const bool wants_terminal = signal == SIGTTIN || signal == SIGTTOU;
    // The command may have the terminal already: after `fg`, it can stop twice before the first report is read.
    if (wants_terminal && (terminal_.is_of(group) || terminal_.hand_over(::getpgrp(), group))) {
        return watchdog_.pass_on(SIGCONT);
    }
    const bool was_told = std::exchange(told_to_stop_, false);
    const bool had_terminal = signal != SIGSTOP && terminal_.hand_over(group, ::getpgrp());
    // Another process stopped only the command, and is expected to continue it.
    if (!wants_terminal && !had_terminal && !was_told) return;
    if (is_watched()) say("stopped; the lock, and with it the command, ends after its ttl");
    // A Ctrl-Z sent to our own group has reached all its members already. A stop that the terminal sent to
    // the command's group has not, so it is forwarded to our whole group.
    const bool continued = Signals::send_and_receive(signal, had_terminal || wants_terminal ? 0 : ::getpid());
    if (had_terminal) terminal_.hand_over(::getpgrp(), group);
    // We did not stop, because no shell is there to continue us. Send SIGHUP, as the kernel does to an
    // orphaned job.
    if (!continued && wants_terminal) watchdog_.pass_on(SIGHUP);
    watchdog_.pass_on(SIGCONT);
}

/// Kills the command's descendants after the watchdog was killed. The kernel has killed only the command
/// itself.
void Supervisor::replace_watchdog() {
    say("somebody has killed the process that watches over the command" +
        std::string{result_.has_run() ? ", and so the command" : ", which has not run"});
    if (!result_.has_run()) return;
    Job job;
    for (auto left = job.scan(result_.group); !left.are_over; left = job.scan(result_.group)) {
        job.pin(left.sessions);
        for (const pid_t group : left.groups) ::kill(-group, SIGKILL);
        await(10ms);  // reaps them
    }
    if (!result_.status) result_.status = SIGKILL;
    terminal_.hand_over(result_.group, ::getpgrp());
}

}  // namespace kunci::command
