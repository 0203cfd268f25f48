#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/system.hpp>

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>
#ifdef KUNCI_OS_LINUX_CALLS
#include <sys/syscall.h>
#endif

#include <chrono>
#include <cstddef>

// Sending and receiving are no cancellation points. A cancellation there would leave the position in the
// stream unknown to the other threads that use it. On Linux, raw system calls achieve that at no cost.

namespace kunci::detail::os {

/// Like socket(2), for a stream. The socket is non-blocking, and close-on-exec.
[[nodiscard]] inline int open_socket(int family) noexcept {
#ifdef KUNCI_OS_LINUX_CALLS
    return open_own_descriptor(
        [=] { return ::socket(family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0); });
#else
    const int fd = open_own_descriptor([=] { return ::socket(family, SOCK_STREAM, 0); });
    if (fd < 0) return fd;
    set_descriptor_flags(fd);
#ifdef __APPLE__
    const int on = 1;  // older versions of macOS do not know MSG_NOSIGNAL
    ::setsockopt(fd, SOL_SOCKET, SO_NOSIGPIPE, &on, sizeof on);
#endif
    return fd;
#endif
}

/// Lets `receive_bytes` wait for up to `longest`, which saves a poll(2).
///
/// It takes a blocking socket, so it is done on Linux only. On macOS, a send to a full blocking socket waits
/// in spite of MSG_DONTWAIT, and would keep no deadline.
inline void let_receive_wait([[maybe_unused]] int fd, [[maybe_unused]] std::chrono::microseconds longest) {
    KUNCI_ASSERT(longest < std::chrono::seconds{1});
#ifdef KUNCI_OS_LINUX_CALLS
    const timeval time{0, static_cast<suseconds_t>(longest.count())};
    if (::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &time, sizeof time) != 0) return;
    ::fcntl(fd, F_SETFL, ::fcntl(fd, F_GETFL) & ~O_NONBLOCK);
#endif
}

/// Like send(2). Never waits, and never raises SIGPIPE.
[[nodiscard]] inline long send_bytes(int fd, const char* bytes, std::size_t size) noexcept {
#ifdef KUNCI_OS_LINUX_CALLS
    return ::syscall(SYS_sendto, fd, bytes, size, MSG_NOSIGNAL | MSG_DONTWAIT, nullptr, 0);
#else
    const CancellationDeferred deferred;
    return ::send(fd, bytes, size, MSG_NOSIGNAL);
#endif
}

/// Like recv(2).
[[nodiscard]] inline long receive_bytes(int fd, char* buffer, std::size_t size, int flags) noexcept {
#ifdef KUNCI_OS_LINUX_CALLS
    return ::syscall(SYS_recvfrom, fd, buffer, size, flags, nullptr, nullptr);
#else
    const CancellationDeferred deferred;
    return ::recv(fd, buffer, size, flags);
#endif
}

}  // namespace kunci::detail::os
