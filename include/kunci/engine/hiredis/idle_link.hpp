#pragma once

#include <kunci/time.hpp>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <chrono>

namespace kunci::hiredis_detail {

/// Enables TCP keepalive. A NAT or a firewall forgets an idle link, some after one minute, and then silently
/// drops its packets. With these settings a link is never idle for that long. It is closed after a minute
/// without a response.
inline void keep_link_alive(int fd) {
    const auto set = [fd](int level, int option, int value) {
        ::setsockopt(fd, level, option, &value, sizeof value);
    };
    set(SOL_SOCKET, SO_KEEPALIVE, 1);
#if defined(TCP_KEEPIDLE) && defined(TCP_KEEPINTVL) && defined(TCP_KEEPCNT)
    set(IPPROTO_TCP, TCP_KEEPIDLE, 30);   // s
    set(IPPROTO_TCP, TCP_KEEPINTVL, 10);  // s
    set(IPPROTO_TCP, TCP_KEEPCNT, 3);
#endif
#ifdef TCP_USER_TIMEOUT
    set(IPPROTO_TCP, TCP_USER_TIMEOUT, 60'000);  // ms
#endif
}

/// Hardly any network forgets a link that has been idle for less than this.
inline constexpr Duration link_is_sound_for = std::chrono::seconds{1};
/// Replaces `link_is_sound_for` once the network has forgotten a link. The network's idle timeout is unknown.
inline constexpr Duration forgettable_link_is_sound_for = std::chrono::milliseconds{100};

/// Whether a TCP connection has been idle for longer than `sound_for`. `unused` is the time since the last
/// answered command was sent. The wait for that command's reply does not count as idle.
[[nodiscard]] inline bool is_idle_link(int fd, Duration unused, Duration sound_for) {
    tcp_info info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return false;  // a Unix socket
    // Only the difference is used, because these clocks stop during suspend.
    const std::chrono::milliseconds since_request{info.tcpi_last_data_sent};
    const std::chrono::milliseconds since_reply{info.tcpi_last_data_recv};
    return unused - std::max<Duration>(since_request - since_reply, Duration::zero()) > sound_for;
}

/// Returns the deadline for the first reply on an idle link. The link may be dead, and only silence shows
/// that. The wait gets half of the remaining time if the other half is enough to reconnect, and all of it
/// otherwise. `connecting` is the time that the last connect took.
[[nodiscard]] inline Deadline wait_on_idle_link(TimePoint now, Deadline deadline, Duration connecting) {
    constexpr int enough = 4;  // one share to connect, one for the reply, two as a margin
    const Duration half = saturating_until(now, deadline) / 2;
    return half / enough < connecting ? deadline : saturating_add(now, half);
}

}  // namespace kunci::hiredis_detail
