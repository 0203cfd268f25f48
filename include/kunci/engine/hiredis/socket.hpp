#pragma once

#include <kunci/detail/cancellation.hpp>
#include <kunci/detail/rare_text.hpp>
#include <kunci/engine/hiredis/endpoint.hpp>
#include <kunci/engine/hiredis/idle_link.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstring>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::hiredis_detail {

/// What one attempt to send or to receive came to.
struct IoResult {
    enum class Status {
        done,    ///< `bytes` were moved, at least one.
        again,   ///< Nothing can be moved now: wait, then try again.
        closed,  ///< The peer has closed the stream.
        failed,  ///< The stream is broken; `error` says why.
    };

    Status status;
    std::size_t bytes = 0;
    detail::RareText error = {};
    /// If it is `failed`; `tls_failed`: the peer has not heard a word of us.
    Errc code = Errc::connection_lost;

    [[nodiscard]] static IoResult done(std::size_t bytes) { return {Status::done, bytes}; }
    [[nodiscard]] static IoResult again() { return {Status::again}; }
    [[nodiscard]] static IoResult closed() { return {Status::closed}; }
    [[nodiscard]] static IoResult failed(std::string why) { return {Status::failed, 0, std::move(why)}; }
};

/// Why nothing more comes, or nothing at all.
struct Ending {
    std::string error;
    /// `no_answer`: nothing is wrong but that the limit has come. `not_redis`: the very first bytes say so.
    Errc code = Errc::connection_lost;
};

/// Whether a call on a non-blocking socket says "not now". Two names, most often for one number.
[[nodiscard]] constexpr bool would_block(int error) {
#if EAGAIN != EWOULDBLOCK
    if (error == EWOULDBLOCK) return true;
#endif
    return error == EAGAIN;
}

[[nodiscard]] inline std::string error_text(int error) {
    return std::system_category().message(error);
}

/// As close(2), which is a point where a thread may be cancelled: destructors cannot bear that.
inline void close_descriptor(int fd) noexcept {
    const detail::CancellationDeferred deferred;
    ::close(fd);
}

/// Whether to wait for input where there is none yet.
enum class Wait { no, briefly };

/// What "briefly" means. The kernel counts it in its ticks, so it may take twice as long.
inline constexpr std::chrono::milliseconds brief_wait{10};

/// A connected stream socket: the plain form of a stream. It calls the kernel by itself where the functions of the C
/// library are points at which a thread may be cancelled: nobody would know then how much of the stream has been used,
/// which others go on using. Owns its descriptor, which no program started meanwhile inherits. Raises no SIGPIPE. One
/// thread at a time may send, and one receive.
class Socket {
  public:
    Socket() = default;
    explicit Socket(int fd) noexcept : fd_{fd} {}
    Socket(Socket&& other) noexcept : fd_{std::exchange(other.fd_, -1)} {}
    Socket& operator=(Socket&& other) noexcept {
        std::swap(fd_, other.fd_);
        return *this;
    }
    ~Socket() {
        if (fd_ >= 0) close_descriptor(fd_);
    }

    [[nodiscard]] int fd() const noexcept { return fd_; }

    /// Whether `receive()` has something that the kernel does not know of.
    [[nodiscard]] static constexpr bool has_more() noexcept { return false; }

    /// Lets `receive()` wait briefly where it is told to; without this, or if the system refuses it, it never waits.
    void allow_brief_waits() const {
        const timeval time{0, static_cast<suseconds_t>(std::chrono::microseconds{brief_wait}.count())};
        if (::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &time, sizeof time) != 0) return;
        ::fcntl(fd_, F_SETFL, ::fcntl(fd_, F_GETFL) & ~O_NONBLOCK);
    }

    /// Sends as much as goes without waiting. REQUIRES: `bytes` is not empty.
    [[nodiscard]] IoResult send(std::string_view bytes) {
        while (true) {
            const long sent = ::syscall(SYS_sendto, fd_, bytes.data(), bytes.size(),
                                        MSG_NOSIGNAL | MSG_DONTWAIT, nullptr, 0);
            if (sent > 0) return IoResult::done(static_cast<std::size_t>(sent));
            // A signal interrupts it only before the first byte, so nothing is sent twice.
            if (sent < 0 && errno == EINTR) continue;
            if (sent == 0 || would_block(errno)) return IoResult::again();
            return IoResult::failed("send: " + error_text(errno));
        }
    }

    /// Receives what is there. A wait also ends when a signal comes. REQUIRES: `size` is not 0.
    [[nodiscard]] IoResult receive(char* buffer, std::size_t size, Wait wait = Wait::no) {
        const int flags = wait == Wait::no ? MSG_DONTWAIT : 0;
        while (true) {
            const long got = ::syscall(SYS_recvfrom, fd_, buffer, size, flags, nullptr, nullptr);
            if (got > 0) return IoResult::done(static_cast<std::size_t>(got));
            if (got == 0) return IoResult::closed();
            if (errno == EINTR && wait == Wait::no) continue;
            if (errno == EINTR || would_block(errno)) return IoResult::again();
            return IoResult::failed("receive: " + error_text(errno));
        }
    }

    [[nodiscard]] bool wait_to_send(const Limit& limit) const { return wait_ready(fd_, POLLOUT, limit) != 0; }
    [[nodiscard]] bool wait_to_receive(const Limit& limit) const {
        return wait_ready(fd_, POLLIN, limit) != 0;
    }

    /// Ends the stream such that the kernel still delivers what was sent. What has arrived is read first:
    /// closing with unread bytes would reset the connection and drop what is on its way.
    void finish() {
        std::array<char, 16 * 1024> buffer;  // NOLINT: only written to
        constexpr int most_reads = 64;       // a peer that never stops sending must not hold us
        for (int i = 0; i < most_reads; ++i) {
            if (receive(buffer.data(), buffer.size()).status != IoResult::Status::done) break;
        }
        ::shutdown(fd_, SHUT_WR);
        close_descriptor(std::exchange(fd_, -1));
    }

  private:
    int fd_ = -1;
};

/// What became of connecting: a socket, or the reason why there is none.
struct Connected {
    Socket socket;
    std::string error;  ///< Empty on success.
    Errc code = Errc::unreachable;
};

/// What the operating system's answer to socket() or connect() is called here.
[[nodiscard]] inline Errc code_of_connect_error(int error) {
    switch (error) {
        case ECONNREFUSED:
            return Errc::connection_refused;
        case ETIMEDOUT:
            return Errc::connect_timeout;
        case EMFILE:
        case ENFILE:
            return Errc::no_descriptors;
        default:
            return Errc::unreachable;
    }
}

/// A connection to an ephemeral port of this machine where nobody listens may meet itself: TCP then connects
/// the socket to itself, and it would echo every command as if that were a reply.
[[nodiscard]] inline bool is_connected_to_itself(int fd) {
    sockaddr_storage here{};
    sockaddr_storage there{};
    socklen_t here_size = sizeof here;
    socklen_t there_size = sizeof there;
    if (::getsockname(fd, reinterpret_cast<sockaddr*>(&here), &here_size) != 0 ||
        ::getpeername(fd, reinterpret_cast<sockaddr*>(&there), &there_size) != 0) {
        return false;
    }
    return here_size == there_size && std::memcmp(&here, &there, here_size) == 0;
}

inline void prepare_tcp(int fd) {
    const int on = 1;
    ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    keep_link_alive(fd);
}

/// Connects until the limit.
[[nodiscard]] inline Connected connect_to(const Endpoint& endpoint, const Limit& limit) {
    Socket socket{::socket(endpoint.family(), SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
    if (socket.fd() < 0) return {{}, "socket: " + error_text(errno), code_of_connect_error(errno)};
    const bool tcp = endpoint.family() != AF_UNIX;
    if (tcp) prepare_tcp(socket.fd());

    int error = ::connect(socket.fd(), endpoint.address(), endpoint.size()) == 0 ? 0 : errno;
    if (error == EINPROGRESS || error == EINTR) {  // interrupted, it goes on all the same
        if (!socket.wait_to_send(limit)) {
            return {{}, "connect: no answer before the deadline", Errc::connect_timeout};
        }
        socklen_t size = sizeof error;
        if (::getsockopt(socket.fd(), SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
    }
    if (error == 0 && tcp && is_connected_to_itself(socket.fd())) error = ECONNREFUSED;
    if (error != 0) return {{}, "connect: " + error_text(error), code_of_connect_error(error)};
    return {std::move(socket), {}};
}

}  // namespace kunci::hiredis_detail
