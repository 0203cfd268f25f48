#pragma once

#include <kunci/fencing_token.hpp>
#include <kunci/time.hpp>

#include "signals.hpp"

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kunci::command {

/// A process beside this one that runs the command, in a process group of its own, and ends it before the lease does: also when
/// this process is stopped or killed, which nobody can prevent, and then cannot do it.
///
///     kunci (keeps the lock) --- watchdog (ends the command in time) --- command, and what that starts
///
/// If the watchdog is killed, the kernel kills the command, and this process what that has started. Only who kills or stops both at
/// once leaves a command without a lock.
class Watchdog {
  public:
    /// What it tells.
    struct Report {
        enum class Kind : std::int64_t {
            started,      ///< value: the process group of the command.
            not_started,  ///< value: the errno of fork or exec. It takes back a `started`.
            stopped,      ///< value: the signal that has stopped the command.
            ending,       ///< The command was asked to end, since its lease does.
            protected_,   ///< The command cannot be ended: it runs as another user.
            hidden,       ///< Processes of the command cannot be ended: /proc does not show them.
            ended,        ///< value: how the command has ended, as waitpid(2) tells it.
        };
        Kind kind;
        std::int64_t value;
    };

    /// Forks; so there should be no other thread. The command is not started yet. `grace`: so long before the end of its lease it
    /// gets SIGTERM, and SIGKILL when a tenth of that is left.
    Watchdog(const std::vector<std::string>& command, Duration grace, const Signals& signals);
    Watchdog(const Watchdog&) = delete;
    Watchdog& operator=(const Watchdog&) = delete;
    /// Ends the command if that is still there, and waits until it has ended.
    ~Watchdog();

    /// Tells until when the lock is held. To be called before `start`, and after each refresh.
    void extend(TimePoint valid_until) {
        send({Order::Kind::extend, valid_until.time_since_epoch().count()});
    }
    /// Starts the command, with the fencing token in its environment unless that is empty. `in_foreground`: of the terminal that is
    /// its input.
    void start(FencingToken token, bool in_foreground) {
        send({in_foreground ? Order::Kind::start_in_foreground : Order::Kind::start,
              static_cast<std::int64_t>(token.value())});
    }
    /// Sends a signal to the command's group; and if the command ends by it, to what that has started and left.
    void pass_on(int signal) { send({Order::Kind::signal, signal}); }
    /// The lock is gone already: the command has a second, or the grace if that is less.
    void lose() { send({Order::Kind::lose, 0}); }

    /// Becomes readable when there is a report, and when the watchdog has ended.
    [[nodiscard]] int descriptor() const { return channel_; }
    [[nodiscard]] std::optional<Report> next();
    /// Whether it has ended, as it does when no process of the command is left.
    [[nodiscard]] bool has_ended() const { return ended_; }
    /// Whether somebody has killed it. REQUIRES: has_ended().
    [[nodiscard]] bool was_killed();

    /// To be called when a child has ended: those that are not ours are orphans, which the first process of a container gets.
    void reap_children();

    struct Order {
        enum class Kind : std::int64_t { extend, start, start_in_foreground, signal, lose };
        Kind kind;
        std::int64_t value;
    };

  private:
    void send(const Order& order) const;

    int channel_ = -1;
    pid_t process_ = -1;  // 0: reaped, and has left
    int status_ = 0;      // this
    bool ended_ = false;
};

}  // namespace kunci::command
