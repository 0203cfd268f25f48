#pragma once

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/types.h>
#include <unistd.h>

namespace kunci::command {

/// The controlling terminal of this process, if any. One process group is in its foreground. That group can
/// read from the terminal and receives Ctrl-C and Ctrl-Z.
class Terminal {
  public:
    Terminal() : descriptor_{::open("/dev/tty", O_RDWR | O_CLOEXEC)} {}
    Terminal(const Terminal&) = delete;
    Terminal& operator=(const Terminal&) = delete;
    ~Terminal() {
        if (descriptor_ >= 0) ::close(descriptor_);
    }

    [[nodiscard]] bool exists() const { return descriptor_ >= 0; }

    [[nodiscard]] bool is_of(pid_t group) const {
        return descriptor_ >= 0 && group > 0 && ::tcgetpgrp(descriptor_) == group;
    }

    /// If group `from` is in the foreground, puts group `to` there instead. Returns true if it did.
    /// REQUIRES: SIGTTOU is blocked.
    bool hand_over(pid_t from, pid_t to) const { return is_of(from) && ::tcsetpgrp(descriptor_, to) == 0; }

    /// Puts our group in the foreground if the foreground group no longer exists. A shell with job control
    /// leaves the terminal in that state when it is killed.
    void take_if_abandoned() const {
        if (descriptor_ < 0) return;
        const pid_t group = ::tcgetpgrp(descriptor_);
        if (group > 1 && ::kill(-group, 0) != 0 && errno == ESRCH) ::tcsetpgrp(descriptor_, ::getpgrp());
    }

  private:
    int descriptor_;
};

}  // namespace kunci::command
