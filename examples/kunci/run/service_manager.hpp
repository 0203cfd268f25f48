#pragma once

#include <kunci/time.hpp>

#include "../environment.hpp"
#include "signals.hpp"

#include <errno.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <sstream>
#include <string>
#include <string_view>
#include <system_error>

namespace kunci::command {

/// Talks to systemd for `kunci run --restart`, in the protocol of sd_notify(3). Does nothing without
/// NOTIFY_SOCKET.
///
/// The command gets a socket of kunci's, because not all that it says is true of the unit. A daemon that
/// loses the lock says STOPPING=1, and systemd would then stop kunci too.
class ServiceManager {
  public:
    /// Changes the environment for the command. REQUIRES: the process has only one thread.
    explicit ServiceManager(bool is_wanted) {
        std::string path = variable("NOTIFY_SOCKET");
        if (!is_wanted || path.size() >= sizeof manager_.sun_path || path.find_first_of("/@") != 0) return;
        if (path[0] == '@') path[0] = '\0';  // an abstract address
        path.copy(manager_.sun_path, path.size());
        manager_size_ = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
        socket_.emplace(::socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), "socket");
        ::setenv("NOTIFY_SOCKET", listen().c_str(), 1);  // NOLINT(concurrency-mt-unsafe)
        share_watchdog();
    }

    /// Sends lines such as "READY=1". Thread-safe.
    void tell(std::string_view lines) const {
        if (!socket_) return;
        ::sendto(descriptor(), lines.data(), lines.size(), MSG_NOSIGNAL,
                 reinterpret_cast<const sockaddr*>(&manager_), manager_size_);
    }

    /// Becomes readable when the command has said something. -1 without systemd.
    [[nodiscard]] int descriptor() const { return socket_ ? socket_->value() : -1; }

    /// Passes on one message of the command, if there is one.
    void relay() const {
        constexpr std::array<std::string_view, 8> passed{
            "READY=",    "RELOADING=", "MONOTONIC_USEC=", "STATUS=",
            "WATCHDOG=", "ERRNO=",     "BUSERROR=",       "EXTEND_TIMEOUT_USEC="};
        std::istringstream message{receive()};
        std::string kept;
        for (std::string line; std::getline(message, line);) {
            if (std::ranges::count(passed, line.substr(0, line.find('=') + 1)) > 0) kept += line + '\n';
        }
        if (!kept.empty()) tell(kept);
    }

    /// Feeds the watchdog of the unit, and returns the time until that is needed again. Call it while no
    /// command runs. A running command has to feed the watchdog itself.
    [[nodiscard]] Duration keep_alive() {
        if (!watchdog_interval_) return Duration::max();
        if (SteadyClock::now() >= feed_at_) {
            tell("WATCHDOG=1\n");
            feed_at_ = saturating_add(SteadyClock::now(), *watchdog_interval_);
        }
        return saturating_until(SteadyClock::now(), feed_at_);
    }

  private:
    /// Binds the socket to an abstract address that the kernel chooses, and returns that.
    [[nodiscard]] std::string listen() const {
        const int on = 1;
        sockaddr_un own{.sun_family = AF_UNIX, .sun_path = {}};
        socklen_t size = sizeof own;
        auto* address = reinterpret_cast<sockaddr*>(&own);
        if (::setsockopt(descriptor(), SOL_SOCKET, SO_PASSCRED, &on, sizeof on) != 0 ||
            ::bind(descriptor(), address, sizeof own.sun_family) != 0 ||
            ::getsockname(descriptor(), address, &size) != 0) {
            throw std::system_error{errno, std::generic_category(),
                                    "kunci: cannot make a socket for sd_notify"};
        }
        return '@' + std::string{&own.sun_path[1], size - offsetof(sockaddr_un, sun_path) - 1};
    }

    void share_watchdog() {
        const std::string process = variable("WATCHDOG_PID");
        const std::string limit = variable("WATCHDOG_USEC");
        std::int64_t microseconds = 0;
        std::from_chars(limit.data(), limit.data() + limit.size(), microseconds);
        if (microseconds <= 0 || (!process.empty() && process != std::to_string(::getpid()))) return;
        watchdog_interval_ = TimeSpan{std::chrono::microseconds{microseconds}}.value() / 4;
        ::unsetenv("WATCHDOG_PID");  // NOLINT(concurrency-mt-unsafe): with it, the command would not feed it
    }

    /// Any process can send to an abstract address, so the sender is checked.
    [[nodiscard]] std::string receive() const {
        std::array<char, 4096> text{};
        alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(ucred))> control{};  // no room for descriptors
        iovec buffer{text.data(), text.size()};
        msghdr message{};
        message.msg_iov = &buffer;
        message.msg_iovlen = 1;
        message.msg_control = control.data();
        message.msg_controllen = control.size();
        const ssize_t size = socket_ ? ::recvmsg(descriptor(), &message, MSG_CMSG_CLOEXEC) : -1;
        const cmsghdr* header = size > 0 ? CMSG_FIRSTHDR(&message) : nullptr;
        if (header == nullptr || header->cmsg_type != SCM_CREDENTIALS) return {};
        ucred sender{};
        std::memcpy(&sender, CMSG_DATA(header), sizeof sender);
        const bool is_in_session = sender.pid > 0 && ::getsid(sender.pid) == ::getsid(0);
        if (sender.uid != ::getuid() && !is_in_session) return {};
        return {text.data(), static_cast<std::size_t>(size)};
    }

    std::optional<Descriptor> socket_;
    sockaddr_un manager_{.sun_family = AF_UNIX, .sun_path = {}};
    socklen_t manager_size_ = 0;
    std::optional<Duration> watchdog_interval_;
    TimePoint feed_at_ = TimePoint::min();
};

}  // namespace kunci::command
