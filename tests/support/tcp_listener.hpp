#pragma once

#include "loopback.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <functional>
#include <thread>
#include <utility>

namespace kunci::test {

/// A free port of 127.0.0.1, and a thread that serves it. The thread starts at once, so this must come after the
/// members that it uses.
class TcpListener {
  public:
    /// `serve` runs on the thread. It must return when `accept()` fails.
    explicit TcpListener(std::function<void(const TcpListener&)> serve)
        : thread_{std::move(serve), std::cref(*this)} {}
    TcpListener(const TcpListener&) = delete;
    TcpListener& operator=(const TcpListener&) = delete;
    ~TcpListener() {
        ::shutdown(fd_, SHUT_RDWR);  // ends the wait for a client
        thread_.join();
        ::close(fd_);
    }

    [[nodiscard]] int port() const { return port_; }
    /// Waits for a client, and returns its socket. Returns -1 once the destructor has begun.
    [[nodiscard]] int accept() const { return ::accept4(fd_, nullptr, nullptr, SOCK_CLOEXEC); }

  private:
    const int fd_ = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    const int port_ = listen_on_loopback(fd_);
    std::thread thread_;
};

}  // namespace kunci::test
