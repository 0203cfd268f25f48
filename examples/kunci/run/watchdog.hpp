#pragma once

#include <kunci/fencing_token.hpp>
#include <kunci/time.hpp>

#include "outer_runs.hpp"
#include "signals.hpp"

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kunci::command {

/// A child process that runs the command in a process group of its own, and ends it before the lease expires.
/// It is a separate process because kunci can be stopped or killed at any time, and then cannot end the
/// command.
///
///     kunci (keeps the lock) --- watchdog (ends the command in time) --- command and its descendants
///
/// If the watchdog is killed, the kernel kills the command, and kunci kills the command's descendants. The
/// command can outlive its lock only if both processes are killed or stopped at once.
class Watchdog {
  public:
    /// A message from the watchdog to kunci.
    struct Report {
        enum class Kind : std::int64_t {
            started,      ///< value: the process group of the command.
            not_started,  ///< value: the errno of fork or exec. Cancels an earlier `started`.
            stopped,      ///< value: the signal that has stopped the command.
            ending,       ///< The command was asked to end, because its lease is ending.
            unkillable,   ///< The command cannot be ended: it runs as another user.
            hidden,       ///< Processes of the command cannot be ended: /proc does not show them.
            ended,        ///< value: the command's wait status, as from waitpid(2).
            leftover,     ///< value: a process that keeps the job going after the command has ended.
            over,         ///< No process of the job is left. Only with `Plan::repeats`.
        };
        Kind kind;
        std::int64_t value;
    };

    struct Plan {
        std::vector<std::string> command;
        /// The command gets SIGTERM this long before its lease expires, and SIGKILL when a tenth is left.
        Duration grace;
        /// The watchdog stays when the job is over, and can start the command again.
        bool repeats;
        /// The command is told of them.
        OuterRuns outer_runs;
    };

    /// Forks the watchdog, so the process should have no other thread. Does not start the command.
    Watchdog(const Plan& plan, const Signals& signals);
    Watchdog(const Watchdog&) = delete;
    Watchdog& operator=(const Watchdog&) = delete;
    /// Ends the command if it is still running, and waits for it to exit.
    ~Watchdog();

    /// Sets the time at which the lease expires. Call it before `start` and after each refresh.
    void extend(TimePoint valid_until) {
        send({Order::Kind::extend, valid_until.time_since_epoch().count()});
    }
    /// Sets the digest of the lock's token. Call it before `start`.
    void set_holder(std::int64_t digest) { send({Order::Kind::holder, digest}); }
    /// Starts the command. A non-empty `token` is passed in its environment. `in_foreground` puts the command
    /// in the foreground of the terminal on its stdin.
    void start(FencingToken token, bool in_foreground) {
        send({in_foreground ? Order::Kind::start_in_foreground : Order::Kind::start,
              static_cast<std::int64_t>(token.value_or(0))});
    }
    /// Sends `signal` to the command's group. If the command then ends, its remaining descendants get the
    /// signal too.
    void pass_on(int signal) { send({Order::Kind::signal, signal}); }
    /// Like `pass_on`, unless the command turns out to have received the signal too. See `SignalFilter`.
    void pass_on_unless_heard(int signal) { send({Order::Kind::filtered_signal, signal}); }
    /// Reports that the lock is already lost. The command has one second to exit, or `grace` if that is
    /// shorter.
    void lose() { send({Order::Kind::lose, 0}); }

    /// Becomes readable when there is a report, and when the watchdog has ended.
    [[nodiscard]] int descriptor() const { return channel_; }
    [[nodiscard]] std::optional<Report> next();
    /// True if the watchdog has exited. It exits when the job is over, unless the plan repeats.
    [[nodiscard]] bool has_ended() const { return ended_; }
    /// True if a signal killed the watchdog. REQUIRES: has_ended().
    [[nodiscard]] bool was_killed();

    /// Reaps all exited children. Call it on SIGCHLD. Children other than the watchdog are adopted orphans,
    /// as the first process of a container gets them.
    void reap_children();

    struct Order {
        enum class Kind : std::int64_t {
            extend,
            holder,
            start,
            start_in_foreground,
            signal,
            filtered_signal,
            lose
        };
        Kind kind;
        std::int64_t value;
    };

  private:
    void send(const Order& order) const;

    int channel_ = -1;
    pid_t process_ = -1;  // 0 once it is reaped
    int status_ = 0;      // its wait status, once it is reaped
    bool ended_ = false;
};

}  // namespace kunci::command
