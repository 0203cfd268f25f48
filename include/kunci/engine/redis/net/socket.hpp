#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/at_fork.hpp>
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/socket.hpp>
#include <kunci/detail/os/tcp.hpp>
#include <kunci/detail/rare_text.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/errc.hpp>

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>

#include <array>
#include <chrono>
#include <cstddef>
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
    [[nodiscard]] static IoResult failed(std::string why, Errc code = Errc::connection_lost) {
        return {Status::failed, 0, std::move(why), code};
    }
};

/// Why a session has ended, or could not be established.
struct SessionError {
    std::string why;
    /// `no_answer` means that the limit has passed, or that the kernel has given up the link. `not_redis` means that
    /// the first bytes are not from Redis.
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
/// Closing drops what the peer has not acknowledged, also if the process is killed: see `os::prepare_tcp`.
/// Only a `Pipeline` chooses otherwise.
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

    [[nodiscard]] static constexpr bool is_tls() noexcept { return false; }

    /// Enables `Blocking::briefly`. Without this call, or if the system cannot do it, `receive()` never waits.
    void allow_brief_waits() const { os::let_receive_wait(fd(), brief_wait); }

    /// Sends as many bytes as possible without waiting.
    [[nodiscard]] IoResult send(std::string_view bytes) {
        KUNCI_ASSERT(!bytes.empty());
        while (true) {
            const long sent = os::send_bytes(fd(), bytes.data(), bytes.size());
            if (sent > 0) return IoResult::done(static_cast<std::size_t>(sent));
            // A signal interrupts the call only before the first byte, so nothing is sent twice.
            if (sent < 0 && errno == EINTR) continue;
            if (sent == 0 || os::would_block(errno)) return IoResult::again();
            return IoResult::failed("send: " + error_text(errno));
        }
    }

    /// Receives the available bytes. A signal ends a wait early.
    [[nodiscard]] IoResult receive(char* buffer, std::size_t size, Blocking blocking = Blocking::no) {
        KUNCI_ASSERT(size != 0);
        const int flags = blocking == Blocking::no ? MSG_DONTWAIT : 0;
        while (true) {
            const long got = os::receive_bytes(fd(), buffer, size, flags);
            if (got > 0) return IoResult::done(static_cast<std::size_t>(got));
            if (got == 0) return IoResult::closed();
            if (errno == EINTR && blocking == Blocking::no) continue;
            if (errno == EINTR || os::would_block(errno)) return IoResult::again();
            if (errno == ETIMEDOUT)
                return IoResult::failed("no answer, and the kernel has given up", Errc::no_answer);
            return IoResult::failed("receive: " + error_text(errno));
        }
    }

    [[nodiscard]] bool wait_to_send(const Limit& limit) const {
        return wait_ready(fd(), POLLOUT, limit) != 0;
    }
    [[nodiscard]] bool wait_to_receive(const Limit& limit) const {
        return wait_ready(fd(), POLLIN, limit) != 0;
    }

    /// Closes the stream. Drains the input first: closing with unread bytes would reset the connection, and the
    /// peer might not read the last bytes.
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
        if (closed < 0) return;
        os::close_gracefully_if_delivered(closed);
        os::close_descriptor(closed);
    }

    std::unique_ptr<Open> open_;
};

}  // namespace kunci::detail::redis
