#pragma once

#include <kunci/detail/os/cancellation.hpp>

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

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

/// Makes a new descriptor close-on-exec and non-blocking. macOS cannot create one that way. A program that
/// another thread starts just before this call inherits the descriptor.
inline void set_descriptor_flags(int fd) noexcept {
    ::fcntl(fd, F_SETFD, FD_CLOEXEC);
    ::fcntl(fd, F_SETFL, O_NONBLOCK);
}

}  // namespace kunci::detail::os
