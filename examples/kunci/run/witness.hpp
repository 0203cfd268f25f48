#pragma once

#include "../spawn.hpp"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/resource.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <utility>

namespace kunci::command {

/// An idle child process that dies of the first signal that reaches it. It stands beside the command, so its
/// death shows that a signal went to every process, as when systemd stops a unit.
///
/// It runs cat(1) on a silent pipe. The watchdog itself would be a false witness: `pidof kunci`, `pkill -f
/// kunci` and `pkill -P` find it, but do not find the command. Without /bin/cat there is no witness.
class Witness {
  public:
    static constexpr std::array<int, 6> signals{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};

    [[nodiscard]] static bool can_hear(int signal) { return std::ranges::count(signals, signal) > 0; }

    Witness() = default;
    Witness(const Witness&) = delete;
    Witness& operator=(const Witness&) = delete;
    ~Witness() { end(); }

    /// Returns 0 if the process is not running.
    [[nodiscard]] pid_t process() const { return process_; }

    /// Starts the process, unless it is running.
    void start() {
        std::array<int, 2> ends{};
        if (process_ != 0 || ::pipe2(ends.data(), O_CLOEXEC) != 0) return;
        process_ = spawn_cat(ends[0]);
        ::close(ends[0]);
        pipe_ = ends[1];
        if (process_ == 0) return forget();
        const rlimit no_dump{1, 1};  // for SIGQUIT; unlike 0, a limit of 1 also stops a dump into a pipe
        ::prlimit(process_, RLIMIT_CORE, &no_dump, nullptr);
    }

    /// Kills and reaps the process, if it is running.
    void end() {
        if (process_ == 0) return;
        ::kill(process_, SIGKILL);
        ::waitpid(process_, nullptr, 0);
        forget();
    }

    /// Call it after reaping the process.
    void forget() {
        process_ = 0;
        ::close(std::exchange(pipe_, -1));
    }

  private:
    [[nodiscard]] static pid_t spawn_cat(int input) {
        sigset_t heard;
        sigset_t blocked;
        ::sigemptyset(&heard);
        ::sigfillset(&blocked);
        for (const int signal : signals) {
            ::sigaddset(&heard, signal);
            ::sigdelset(&blocked, signal);
        }
        posix_spawnattr_t attributes;
        ::posix_spawnattr_init(&attributes);
        ::posix_spawnattr_setsigdefault(&attributes, &heard);
        ::posix_spawnattr_setsigmask(&attributes, &blocked);
        ::posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSIGMASK);
        const std::array<char*, 1> environment{nullptr};
        const pid_t process =
            spawn_silently("/bin/cat", {"cat"},
                           {.input = input, .attributes = &attributes, .environment = environment.data()});
        ::posix_spawnattr_destroy(&attributes);
        return process;
    }

    pid_t process_ = 0;
    int pipe_ = -1;  // the process ends by itself when this is closed
};

}  // namespace kunci::command
