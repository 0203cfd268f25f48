#pragma once

#include <kunci/time.hpp>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <chrono>

namespace kunci::hiredis_detail {

/// A NAT or a firewall forgets a link that is idle, the most impatient after a minute, and then swallows what is sent
/// on it without a word. So a link is never left idle for that long, and given up after a minute without a sign of
/// life.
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

/// Hardly any network forgets a link that has been idle for less.
inline constexpr Duration link_is_sound_for = std::chrono::seconds{1};
/// The same where the network has forgotten one, since nobody knows how soon it did.
inline constexpr Duration forgettable_link_is_sound_for = std::chrono::milliseconds{100};

/// Whether a TCP connection has been idle for longer than `sound_for`. `unused`: since the last command that was answered
/// was sent; if the answer took its time, the connection was not idle.
[[nodiscard]] inline bool is_idle_link(int fd, Duration unused, Duration sound_for) {
    tcp_info info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return false;  // a Unix socket
    // Their difference, since these clocks stand still during suspend.
    const std::chrono::milliseconds since_request{info.tcpi_last_data_sent};
    const std::chrono::milliseconds since_reply{info.tcpi_last_data_recv};
    return unused - std::max<Duration>(since_request - since_reply, Duration::zero()) > sound_for;
}

/// Until when to wait for the first answer on an idle link: it may be dead, and only silence tells. Half of the time,
/// if the other half is enough for a new connection, which took so long to make the last time.
[[nodiscard]] inline Deadline patience_on_idle_link(TimePoint now, Deadline deadline, Duration connecting) {
    constexpr int enough = 4;  // one to connect, one for the answer, and as many for what comes in between
    const Duration half = saturating_until(now, deadline) / 2;
    return half / enough < connecting ? deadline : saturating_add(now, half);
}

}  // namespace kunci::hiredis_detail
