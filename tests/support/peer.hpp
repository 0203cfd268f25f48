#pragma once

#include "loopback.hpp"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <string>
#include <thread>
#include <utility>

namespace kunci::test {

/// Listens on loopback, and says to every connection the same, then hangs up.
class Peer {
  public:
    /// What it says; nothing, if that is not set.
    struct Behaviour {
        std::string greeting = {};
        std::string answer = {};         ///< To the first bytes.
        std::string answer_to_tls = {};  ///< If those are TLS.
        bool listens = true;             ///< Before it hangs up.
    };

    explicit Peer(std::string answer) : Peer{Behaviour{.answer = std::move(answer)}} {}
    explicit Peer(Behaviour behaviour)
        : behaviour_{std::move(behaviour)},
          stop_{::eventfd(0, EFD_CLOEXEC)},
          listener_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)},
          port_{listen_on_loopback(listener_)} {
        thread_ = std::thread{[this] { serve(); }};
    }
    Peer(const Peer&) = delete;
    Peer& operator=(const Peer&) = delete;
    ~Peer() {
        const std::uint64_t one = 1;
        [[maybe_unused]] const auto written = ::write(stop_, &one, sizeof one);
        thread_.join();
        ::close(listener_);
        ::close(stop_);
    }

    [[nodiscard]] int port() const { return port_; }
    /// How many connections there have been.
    [[nodiscard]] int accepted() const { return accepted_; }

  private:
    /// False if it is to stop.
    [[nodiscard]] bool wait_for(int fd) const {
        std::array<pollfd, 2> interests{pollfd{stop_, POLLIN, 0}, pollfd{fd, POLLIN, 0}};
        ::poll(interests.data(), interests.size(), -1);
        return interests[0].revents == 0;
    }

    void serve() {
        while (wait_for(listener_)) {
            const int fd = ::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
            ++accepted_;
            say(fd, behaviour_.greeting);
            std::array<char, 4096> heard{};
            if (behaviour_.listens && wait_for(fd) && ::recv(fd, heard.data(), heard.size(), 0) > 0) {
                constexpr char tls_handshake = 0x16;
                say(fd, heard[0] == tls_handshake ? behaviour_.answer_to_tls : behaviour_.answer);
            }
            ::close(fd);
        }
    }

    static void say(int fd, const std::string& words) {
        ::send(fd, words.data(), words.size(), MSG_NOSIGNAL);
    }

    const Behaviour behaviour_;
    const int stop_;
    const int listener_;
    const int port_;
    std::atomic<int> accepted_{0};
    std::thread thread_;
};

}  // namespace kunci::test
