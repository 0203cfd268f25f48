#pragma once

#include "support/raw_client.hpp"
#include "support/tcp_listener.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <thread>

namespace kunci::benchmark {

/// A link to a server on loopback that delays each request. `test::Relay` knows only whole milliseconds.
///
/// It carries one connection with one command at a time. REQUIRES: its client is destroyed first.
class ShortDelay {
  public:
    ShortDelay(int server_port, std::chrono::microseconds delay)
        : server_{test::RawClient::tcp(server_port)}, delay_{delay} {}

    [[nodiscard]] int port() const { return listener_.port(); }

  private:
    void run(const test::TcpListener& listener) const {
        ::prctl(PR_SET_TIMERSLACK, 1UL);  // by default, a sleep may take 50 us longer
        const int client = listener.accept();
        if (client < 0) return;
        const int server = server_.native_handle();
        const int on = 1;
        for (const int fd : {client, server}) ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        std::array ends{pollfd{client, POLLIN, 0}, pollfd{server, POLLIN, 0}};
        while (::poll(ends.data(), ends.size(), -1) > 0) {
            if (ends[0].revents != 0 && !forward(client, server, delay_)) break;
            if (ends[1].revents != 0 && !forward(server, client, {})) break;
        }
        ::close(client);
    }

    /// Returns false at the end of the connection.
    [[nodiscard]] static bool forward(int from, int to, std::chrono::microseconds delay) {
        std::array<char, 4096> bytes;  // NOLINT: filled next
        const ssize_t size = ::recv(from, bytes.data(), sizeof bytes, 0);
        if (size <= 0) return false;
        std::this_thread::sleep_for(delay);
        return ::send(to, bytes.data(), static_cast<std::size_t>(size), MSG_NOSIGNAL) == size;
    }

    const test::RawClient server_;
    const std::chrono::microseconds delay_;
    const test::TcpListener listener_{[this](const test::TcpListener& listener) { run(listener); }};
};

}  // namespace kunci::benchmark
