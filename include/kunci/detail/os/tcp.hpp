#pragma once

#include <kunci/detail/os/system.hpp>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <chrono>
#include <optional>

namespace kunci::detail::os {

struct Keepalive {
    std::chrono::seconds idle;      ///< The time before the first probe.
    std::chrono::seconds interval;  ///< The time between probes.
    int probes;                     ///< The link is closed when this many have no answer.
};

/// Enables TCP keepalive. No probe is sent while data is unacknowledged, so that gets the same time limit.
inline void set_keepalive(int fd, const Keepalive& keepalive) noexcept {
    const auto set = [fd](int level, int option, long long number) {
        const auto value = static_cast<int>(number);
        ::setsockopt(fd, level, option, &value, sizeof value);
    };
    const std::chrono::seconds limit = keepalive.idle + keepalive.probes * keepalive.interval;
    set(SOL_SOCKET, SO_KEEPALIVE, 1);
    set(IPPROTO_TCP, TCP_KEEPINTVL, keepalive.interval.count());
    set(IPPROTO_TCP, TCP_KEEPCNT, keepalive.probes);
#ifdef __APPLE__  // the same two options under other names
    set(IPPROTO_TCP, TCP_KEEPALIVE, keepalive.idle.count());
    set(IPPROTO_TCP, TCP_RXT_CONNDROPTIME, limit.count());
#else
    set(IPPROTO_TCP, TCP_KEEPIDLE, keepalive.idle.count());
    set(IPPROTO_TCP, TCP_USER_TIMEOUT, std::chrono::milliseconds{limit}.count());
#endif
}

/// Whether the kernel tells when a socket has last received. That saves reading the clock after each reply.
#ifdef KUNCI_OS_LINUX_CALLS
inline constexpr bool kernel_times_replies = true;
#else
inline constexpr bool kernel_times_replies = false;
#endif

/// Returns the time from the last send to the last input, or nothing if `fd` is no TCP socket. Unless
/// `kernel_times_replies`, the caller must have `measured` it.
[[nodiscard]] inline std::optional<std::chrono::nanoseconds> last_reply_took(
    int fd, [[maybe_unused]] std::chrono::nanoseconds measured) noexcept {
#ifdef KUNCI_OS_LINUX_CALLS
    tcp_info info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return std::nullopt;
    // Only the difference is of use, because these clocks stop during suspend.
    return std::chrono::milliseconds{info.tcpi_last_data_sent} -
           std::chrono::milliseconds{info.tcpi_last_data_recv};
#else
    sockaddr_storage here{};
    socklen_t size = sizeof here;
    if (::getsockname(fd, reinterpret_cast<sockaddr*>(&here), &size) != 0) return std::nullopt;
    return here.ss_family != AF_UNIX ? std::optional{measured} : std::nullopt;
#endif
}

}  // namespace kunci::detail::os
