#pragma once

#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <functional>

namespace kunci::test {

/// Stops this process, and lets a child continue it after a while. How soon it stops is up to the machine, so half of
/// the time is what is certain. The child calls `meanwhile` after that half.
inline void stand_still(std::chrono::milliseconds time, const std::function<void()>& meanwhile = [] {}) {
    const pid_t self = ::getpid();
    const pid_t child = ::fork();
    if (child == 0) {
        ::kill(self, SIGSTOP);
        const int half = static_cast<int>((time.count() + 1) / 2);
        ::poll(nullptr, 0, half);
        meanwhile();
        ::poll(nullptr, 0, half);
        ::kill(self, SIGCONT);
        ::_exit(0);
    }
    ::waitpid(child, nullptr, 0);
}

}  // namespace kunci::test
