#pragma once

#include <kunci/detail/os/cancellation.hpp>

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <concepts>
#include <cstddef>

namespace kunci::detail::os {

/// Whether the error means that the call would block. EAGAIN and EWOULDBLOCK are usually the same number.
[[nodiscard]] constexpr bool would_block(int error) {
#if EAGAIN != EWOULDBLOCK
    if (error == EWOULDBLOCK) return true;
#endif
    return error == EAGAIN;
}

/// Calls close(2) with cancellation deferred. close(2) is a cancellation point, and a destructor must not be
/// cancelled.
inline void close_descriptor(int fd) noexcept {
    const CancellationDeferred deferred;
    ::close(fd);
}

/// The lowest number that a descriptor of kunci may have. A program that has closed a standard stream may still print to
/// it, or open it again.
inline constexpr int lowest_own_descriptor = STDERR_FILENO + 1;

/// Keeps the numbers of closed standard streams taken while it lives, so that no new descriptor gets one. A write to
/// such a stream still fails with EBADF. Preserves errno. REQUIRES: its thread has no other, and does not block meanwhile.
class StandardStreamsReserved {
  public:
    StandardStreamsReserved() noexcept {
        // One at a time, or each would rely on the placeholders of another, which is about to close them.
        while (reserving_process.exchange(::getpid()) == ::getpid()) ::usleep(50);
        for (std::size_t fd = 0; fd < placeholders_.size(); ++fd) {
            const bool is_closed = ::fcntl(static_cast<int>(fd), F_GETFD) < 0;
            placeholders_[fd] = is_closed ? ::open("/dev/null", O_RDONLY | O_CLOEXEC) : -1;
        }
    }
    StandardStreamsReserved(const StandardStreamsReserved&) = delete;
    StandardStreamsReserved& operator=(const StandardStreamsReserved&) = delete;
    ~StandardStreamsReserved() {
        const int error = errno;
        for (const int each : placeholders_) {
            // Without the flag, it is a stream that the program has just opened again by dup2(2).
            if (each >= 0 && ::fcntl(each, F_GETFD) == FD_CLOEXEC) ::close(each);
        }
        reserving_process = 0;
        errno = error;
    }

  private:
    // Not a mutex, which a forked child could inherit locked.
    static inline constinit std::atomic<pid_t> reserving_process{0};

    const CancellationDeferred deferred_;
    std::array<int, lowest_own_descriptor> placeholders_{};
};

/// Returns `fd`, or else a close-on-exec duplicate if `fd` has the number of a standard stream, which it closes then.
/// Returns -1 and sets errno if that fails. Passes -1 through.
[[nodiscard]] inline int above_standard_streams(int fd) noexcept {
    if (fd < 0 || fd >= lowest_own_descriptor) return fd;
    const int duplicate = ::fcntl(fd, F_DUPFD_CLOEXEC, lowest_own_descriptor);
    const int error = errno;
    close_descriptor(fd);
    errno = error;
    return duplicate;
}

/// Returns the descriptor that `open` makes, or its -1 and errno. The number is never that of a standard stream.
///
/// To move it afterwards is not enough: if another thread prints in that instant, an unconnected socket raises SIGPIPE.
/// Nor is the reservation: another thread may free a number after it.
template <std::invocable Open>
[[nodiscard]] int open_own_descriptor(const Open& open) {
    const StandardStreamsReserved reserved;
    return above_standard_streams(open());
}

/// Makes a new descriptor close-on-exec and non-blocking. macOS cannot create one that way. A program that
/// another thread starts just before this call inherits the descriptor.
inline void set_descriptor_flags(int fd) noexcept {
    ::fcntl(fd, F_SETFD, FD_CLOEXEC);
    ::fcntl(fd, F_SETFL, O_NONBLOCK);
}

}  // namespace kunci::detail::os
