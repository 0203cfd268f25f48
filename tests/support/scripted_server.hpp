#pragma once

#include "tcp_listener.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {

/// A TCP server of one thread that does with each connection, one after the other, what the test says.
class ScriptedServer {
  public:
    using Script = std::function<void(int)>;

    explicit ScriptedServer(std::vector<Script> scripts) : scripts_{std::move(scripts)} {}

    [[nodiscard]] int port() const { return listener_.port(); }

    /// Reads until the end of the stream, or until `end` has come in.
    static std::string read(int fd, std::string_view end = {}) {
        std::string bytes;
        char buffer[65536];
        while (end.empty() || bytes.find(end) == std::string::npos) {
            const ssize_t got = ::recv(fd, buffer, sizeof buffer, 0);
            if (got <= 0) break;
            bytes.append(buffer, static_cast<std::size_t>(got));
        }
        return bytes;
    }

    static bool write(int fd, std::string_view bytes) {
        return ::send(fd, bytes.data(), bytes.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(bytes.size());
    }

    /// Reads one command that ends in `end`, answers, and stays until the client goes.
    static Script answer(std::string end, std::string reply) {
        return [end = std::move(end), reply = std::move(reply)](int fd) {
            read(fd, end);
            write(fd, reply);
            read(fd);
        };
    }

  private:
    void serve(const TcpListener& listener) {
        for (const Script& script : scripts_) {
            const int fd = listener.accept();
            if (fd < 0) return;
            script(fd);
            ::close(fd);
        }
    }

    std::vector<Script> scripts_;
    const TcpListener listener_{[this](const TcpListener& listener) { serve(listener); }};
};

}  // namespace kunci::test
