#pragma once

// Chooses the shell for `kunci run -c`.

#include "environment.hpp"
#include "spawn.hpp"

#include <errno.h>
#include <signal.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// Runs `command` without input and output. Returns nothing if it cannot be started, or if a signal ends it.
/// REQUIRES: the process has only one thread.
[[nodiscard]] inline std::optional<int> exit_code_of(const std::vector<std::string>& command) {
    const auto inherited = ::signal(SIGCHLD, SIG_DFL);  // if it is ignored, the kernel drops the exit code
    const pid_t child = spawn_silently(command.front(), command);
    int status = 0;
    bool has_ended = false;
    while (child != 0 && !has_ended) {
        has_ended = ::waitpid(child, &status, 0) == child;
        if (!has_ended && errno != EINTR) break;
    }
    ::signal(SIGCHLD, inherited);
    return has_ended && WIFEXITED(status) ? std::optional{WEXITSTATUS(status)} : std::nullopt;
}

/// True for a program that starts, but does not run the line behind -c. Its exit code would pass for that of the job.
/// Only a trial can tell: /etc/shells may be missing, or list nologin. The usual shells are spared it.
[[nodiscard]] inline bool ignores_lines(const std::string& program) {
    constexpr std::array<std::string_view, 6> usual{"sh", "ash", "bash", "dash", "ksh", "zsh"};
    if (std::ranges::count(usual, program.substr(program.rfind('/') + 1)) > 0) return false;
    constexpr int asked_for = 42;
    return exit_code_of({program, "-c", "exit " + std::to_string(asked_for)}).value_or(asked_for) !=
           asked_for;
}

/// Returns the command that runs `line` in the shell that flock(1) and cron(8) would take. systemd and sudo set SHELL
/// to the user's login shell, which is nologin or false for a service's user.
/// REQUIRES: the process has only one thread.
[[nodiscard]] inline std::vector<std::string> in_shell(const std::string& line) {
    const std::string shell = variable("SHELL");
    return {shell.empty() || ignores_lines(shell) ? "/bin/sh" : shell, "-c", line};
}

}  // namespace kunci::command
