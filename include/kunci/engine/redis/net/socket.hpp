#pragma once

#include <kunci/detail/at_fork.hpp>
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/socket.hpp>
#include <kunci/detail/rare_text.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/idle_link.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/errc.hpp>

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <cstring>
#include <memory>
#include <new>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::detail::redis {

/// The result of one attempt to send or receive.
struct IoResult {
    enum class Status {
        done,    ///< `bytes` bytes were transferred, at least one.
        again,   ///< The call would block. Wait, then retry.
        closed,  ///< The peer has closed the stream.
        failed,  ///< The stream is broken; `error` says why.
    };

    Status status;
    std::size_t bytes = 0;
    RareText error = {};
    /// The error code if the status is `failed`. `tls_failed` means that the peer has read no command.
    Errc code = Errc::connection_lost;

    [[nodiscard]] static IoResult done(std::size_t bytes) { return {Status::done, bytes}; }
    [[nodiscard]] static IoResult again() { return {Status::again}; }
    [[nodiscard]] static IoResult closed() { return {Status::closed}; }
    [[nodiscard]] static IoResult failed(std::string why) { return {Status::failed, 0, std::move(why)}; }
};

/// Why a session has ended, or could not be established.
struct SessionError {
    std::string why;
    /// `no_answer` means only that the limit has passed. `not_redis` means that the first bytes are not from
    /// Redis.
    Errc code = Errc::connection_lost;
};

[[nodiscard]] inline std::string error_text(int error) {
    return std::system_category().message(error);
}

/// Whether `receive()` waits if no input is available.
enum class Blocking { no, briefly };

/// The length of `Blocking::briefly`. The kernel counts it in ticks, so the wait may take twice as long.
inline constexpr std::chrono::milliseconds brief_wait{10};

/// A connected stream socket without TLS. Owns its descriptor, which is close-on-exec. Never raises SIGPIPE.
/// One thread may send while another receives. Neither is a cancellation point.
///
/// A forked child closes its copy before fork() returns, and sends nothing. The server would otherwise take a dead
/// parent for a listener.
class Socket {
  public:
    Socket() = default;
    /// Takes over `descriptor`, also if this throws.
    explicit Socket(int descriptor) {
        try {
            if (descriptor >= 0) open_ = std::make_unique<Open>(descriptor);
        } catch (const std::bad_alloc&) {
            os::close_descriptor(descriptor);
            throw;
        }
    }
    Socket(Socket&&) noexcept = default;
    Socket& operator=(Socket&& other) noexcept {
        std::swap(open_, other.open_);
        return *this;
    }
    ~Socket() { close(); }

    [[nodiscard]] int fd() const noexcept { return open_ ? open_->fd : -1; }

    /// Whether input is buffered outside the kernel, where poll() cannot see it.
    [[nodiscard]] static constexpr bool has_more() noexcept { return false; }

    /// Enables `Blocking::briefly`. Without this call, or if the system cannot do it, `receive()` never waits.
    void allow_brief_waits() const { os::let_receive_wait(fd(), brief_wait); }

    /// Sends as many bytes as possible without waiting. REQUIRES: `bytes` is not empty.
    [[nodiscard]] IoResult send(std::string_view bytes) {
        while (true) {
            const long sent = os::send_bytes(fd(), bytes.data(), bytes.size());
            if (sent > 0) return IoResult::done(static_cast<std::size_t>(sent));
            // A signal interrupts the call only before the first byte, so nothing is sent twice.
            if (sent < 0 && errno == EINTR) continue;
            if (sent == 0 || os::would_block(errno)) return IoResult::again();
            return IoResult::failed("send: " + error_text(errno));
        }
    }

    /// Receives the available bytes. A signal ends a wait early. REQUIRES: `size` is not 0.
    [[nodiscard]] IoResult receive(char* buffer, std::size_t size, Blocking blocking = Blocking::no) {
        const int flags = blocking == Blocking::no ? MSG_DONTWAIT : 0;
        while (true) {
            const long got = os::receive_bytes(fd(), buffer, size, flags);
            if (got > 0) return IoResult::done(static_cast<std::size_t>(got));
            if (got == 0) return IoResult::closed();
            if (errno == EINTR && blocking == Blocking::no) continue;
            if (errno == EINTR || os::would_block(errno)) return IoResult::again();
            return IoResult::failed("receive: " + error_text(errno));
        }
    }

    [[nodiscard]] bool wait_to_send(const Limit& limit) const {
        return wait_ready(fd(), POLLOUT, limit) != 0;
    }
    [[nodiscard]] bool wait_to_receive(const Limit& limit) const {
        return wait_ready(fd(), POLLIN, limit) != 0;
    }

    /// Closes the stream so that the kernel still delivers the bytes already sent. Drains the input first:
    /// closing with unread bytes would reset the connection and drop the output in flight.
    void finish() {
        std::array<char, 16 * 1024> buffer;  // NOLINT: only written to
        constexpr int most_reads = 64;       // a peer that never stops sending must not block this thread
        for (int i = 0; i < most_reads; ++i) {
            if (receive(buffer.data(), buffer.size()).status != IoResult::Status::done) break;
        }
        ::shutdown(fd(), SHUT_WR);
        close();
    }

  private:
    struct Open {
        explicit Open(int descriptor) : fd{descriptor} {}

        int fd;
        const AtFork at_fork{[this] {
            if (fd >= 0) os::close_descriptor(std::exchange(fd, -1));
        }};
    };

    /// The number is forgotten first. A child must not close it after it has gone to another file.
    void close() noexcept {
        const int closed = fd();
        open_ = nullptr;
        if (closed >= 0) os::close_descriptor(closed);
    }

    std::unique_ptr<Open> open_;
};

/// The result of connecting: a socket, or an error.
struct Connected {
    Socket socket;
    std::string error;  ///< Empty on success.
    Errc code = Errc::unreachable;
};

/// Maps the errno of socket() or connect() to an `Errc`.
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

/// Detects a TCP self-connection. A connect to an unused ephemeral port of this machine may connect the
/// socket to itself. The socket would then echo every command as if it were a reply.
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

/// Connects, and waits no longer than the limit.
[[nodiscard]] inline Connected connect_to(const Endpoint& endpoint, const Limit& limit) {
    Socket socket{os::open_socket(endpoint.family())};
    if (socket.fd() < 0) return {{}, "socket: " + error_text(errno), code_of_connect_error(errno)};
    const bool tcp = endpoint.family() != AF_UNIX;
    if (tcp) prepare_tcp(socket.fd());

    int error = ::connect(socket.fd(), endpoint.address(), endpoint.size()) == 0 ? 0 : errno;
    if (error == EINPROGRESS || error == EINTR) {  // after EINTR the connect continues, too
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

}  // namespace kunci::detail::redis
