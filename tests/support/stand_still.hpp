#pragma once

#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>

namespace kunci::test {

/// Stops this process, and lets a child continue it after a while. How soon it stops is up to the machine, so half of
/// the time is what is certain.
inline void stand_still(std::chrono::milliseconds time) {
    const pid_t self = ::getpid();
    const pid_t child = ::fork();
    if (child == 0) {
        ::kill(self, SIGSTOP);
        ::poll(nullptr, 0, static_cast<int>(time.count()));
        ::kill(self, SIGCONT);
        ::_exit(0);
    }
    ::waitpid(child, nullptr, 0);
}

}  // namespace kunci::test
