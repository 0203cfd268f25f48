#pragma once

// The descriptors of the test's own process.

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <vector>

namespace kunci::test {

/// The sockets of this process that are connected to a port of 127.0.0.1.
[[nodiscard]] inline std::vector<int> sockets_to(int port) {
    std::vector<int> found;
    for (int fd = 0; fd < 1024; ++fd) {
        sockaddr_in peer{};
        socklen_t size = sizeof peer;
        if (::getpeername(fd, reinterpret_cast<sockaddr*>(&peer), &size) != 0) continue;
        if (peer.sin_family == AF_INET && ntohs(peer.sin_port) == port) found.push_back(fd);
    }
    return found;
}

/// Closes stdin, stdout and stderr while it lives, as a daemon may. The message of a failed check is lost meanwhile.
class StandardStreamsClosed {
  public:
    StandardStreamsClosed() {
        for (Stream& each : streams_) {
            each.saved = ::fcntl(each.fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
            ::close(each.fd);
        }
    }
    StandardStreamsClosed(const StandardStreamsClosed&) = delete;
    StandardStreamsClosed& operator=(const StandardStreamsClosed&) = delete;
    ~StandardStreamsClosed() {
        for (const Stream& each : streams_) {
            ::dup2(each.saved, each.fd);
            ::close(each.saved);
        }
    }

    /// Whether no descriptor has the number of a standard stream.
    [[nodiscard]] bool still_are() const {
        return std::ranges::all_of(streams_, [](Stream each) { return ::fcntl(each.fd, F_GETFD) < 0; });
    }

  private:
    struct Stream {
        int fd;
        int saved = -1;
    };
    std::array<Stream, 3> streams_{{{STDIN_FILENO}, {STDOUT_FILENO}, {STDERR_FILENO}}};
};

}  // namespace kunci::test
