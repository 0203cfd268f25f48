#pragma once

#include <errno.h>
#include <signal.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <optional>
#include <string>
#include <system_error>

namespace kunci::command {

/// Owns a file descriptor. The constructor throws `std::system_error` if `value` is negative.
class Descriptor {
  public:
    Descriptor(int value, const char* call) : value_{value} {
        if (value < 0) throw std::system_error{errno, std::generic_category(), std::string{"kunci: "} + call};
    }
    Descriptor(const Descriptor&) = delete;
    Descriptor& operator=(const Descriptor&) = delete;
    ~Descriptor() { ::close(value_); }

    [[nodiscard]] int value() const { return value_; }

  private:
    int value_;
};

/// Receives the signals sent to this process through a descriptor, one at a time. The constructor blocks all
/// signals except those that a thread's own fault raises. They stay blocked after destruction, so that a late
/// signal cannot change the exit status. Forked children inherit the mask.
/// REQUIRES: the process has only one thread at construction.
class Signals {
  public:
    Signals()
        : sent_{block(mask_before_)},
          descriptor_{::signalfd(-1, &sent_, SFD_NONBLOCK | SFD_CLOEXEC), "signalfd"} {
        // SIGCHLD may be inherited as ignored. We would then not be notified when our children exit.
        struct sigaction standard{};
        standard.sa_handler = SIG_DFL;
        ::sigaction(SIGCHLD, &standard, &children_before_);
    }

    /// Becomes readable when a signal is pending.
    [[nodiscard]] int descriptor() const { return descriptor_.value(); }

    [[nodiscard]] std::optional<signalfd_siginfo> next() const {
        signalfd_siginfo signal{};
        if (::read(descriptor(), &signal, sizeof signal) != sizeof signal) return std::nullopt;
        return signal;
    }

    /// Restores the original signal mask and SIGCHLD action. Call it before exec.
    void restore() const {
        ::sigaction(SIGCHLD, &children_before_, nullptr);
        ::pthread_sigmask(SIG_SETMASK, &mask_before_, nullptr);
    }

    /// True if this process inherited `signal` as ignored, for example from nohup(1).
    [[nodiscard]] static bool is_ignored(int signal) {
        struct sigaction now{};
        return ::sigaction(signal, nullptr, &now) == 0 && now.sa_handler == SIG_IGN;
    }

    /// Sends `signal` to `target`, as kill(2) does, and unblocks it briefly so that it takes effect on this
    /// process. Returns true if the signal stopped this process and the process was then continued.
    static bool send_and_receive(int signal, pid_t target) {
        sigset_t only;
        ::sigemptyset(&only);
        ::sigaddset(&only, signal);
        ::kill(target, signal);
        ::pthread_sigmask(SIG_UNBLOCK, &only, nullptr);
        ::pthread_sigmask(SIG_BLOCK, &only, nullptr);
        sigset_t pending;
        ::sigpending(&pending);
        return ::sigismember(&pending, SIGCONT) == 1;
    }

  private:
    static sigset_t block(sigset_t& before) {
        sigset_t sent;
        ::sigfillset(&sent);
        for (const int own : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT})
            ::sigdelset(&sent, own);
        ::pthread_sigmask(SIG_BLOCK, &sent, &before);
        return sent;
    }

    sigset_t mask_before_{};  // before sent_, which sets it
    struct sigaction children_before_{};
    sigset_t sent_;
    Descriptor descriptor_;
};

/// Wakes a thread that is blocked in poll(2). Thread-safe.
class Bell {
  public:
    void ring() const noexcept {
        constexpr uint64_t once = 1;
        [[maybe_unused]] const ssize_t written = ::write(descriptor(), &once, sizeof once);
    }
    /// Makes the descriptor unreadable until it next rings.
    void silence() const {
        uint64_t count = 0;
        [[maybe_unused]] const ssize_t got = ::read(descriptor(), &count, sizeof count);
    }
    [[nodiscard]] int descriptor() const { return descriptor_.value(); }

  private:
    Descriptor descriptor_{::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC), "eventfd"};
};

}  // namespace kunci::command
