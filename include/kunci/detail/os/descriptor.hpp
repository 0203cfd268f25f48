#pragma once

#include <kunci/detail/os/cancellation.hpp>

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <array>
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
/// such a stream still fails with EBADF. Preserves errno.
class StandardStreamsReserved {
  public:
    StandardStreamsReserved() noexcept {
        const CancellationDeferred deferred;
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
            if (each >= 0) close_descriptor(each);
        }
        errno = error;
    }

  private:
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
/// Nor is the reservation: the number may be taken only by that of another thread, which is about to end.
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
