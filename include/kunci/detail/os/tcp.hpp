#pragma once

#include <kunci/detail/os/system.hpp>

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>

namespace kunci::detail::os {

/// Returns whether the system has accepted the option.
inline bool set_option(int fd, int level, int option, long long number) noexcept {
    const auto value = static_cast<int>(number);
    return ::setsockopt(fd, level, option, &value, sizeof value) == 0;
}

inline void reset_at_close(int fd, bool resets) noexcept {
    const linger option{resets ? 1 : 0, 0};
    ::setsockopt(fd, SOL_SOCKET, SO_LINGER, &option, sizeof option);
}

/// Prepares a new TCP socket. Closing it then resets the connection, until `set_closing` says otherwise.
/// After a graceful close the kernel would retransmit for a minute, and might deliver an acquire that nobody awaits.
/// The option is set from the start, because a process that is killed runs no code.
inline void prepare_tcp(int fd) noexcept {
    reset_at_close(fd, true);
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
}

/// How much of what was written the peer has acknowledged. Bytes that have not left yet count as written.
enum class Acknowledged { unknown, not_all, all };

/// What the kernel tells about a TCP connection. That is nothing on WSL 1 or for another socket, and only the round
/// trip on gVisor.
struct LinkState {
    std::chrono::microseconds round_trip{};
    bool is_retransmitting = false;
    Acknowledged acknowledged = Acknowledged::unknown;
};

[[nodiscard, gnu::cold]] inline LinkState link_state(int fd) noexcept {
#ifdef __APPLE__
    tcp_connection_info info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_CONNECTION_INFO, &info, &size) != 0) return {};
    return {std::chrono::milliseconds{info.tcpi_srtt}, (info.tcpi_flags & TCPCI_FLAG_LOSSRECOVERY) != 0,
            info.tcpi_snd_sbbytes != 0 ? Acknowledged::not_all : Acknowledged::all};
#else
    constexpr std::size_t unsent_at = 144;  // tcpi_notsent_bytes, which the struct of glibc lacks
    struct Longer : tcp_info {
        char rest[unsent_at];
    } info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return {};
    std::uint32_t unsent = 0;
    std::memcpy(&unsent, reinterpret_cast<const char*>(&info) + unsent_at, sizeof unsent);
    LinkState state{std::chrono::microseconds{info.tcpi_rtt}, info.tcpi_retransmits != 0};
    // A zero counts only if the kernel has filled it in. qemu returns too few bytes. gVisor leaves most fields at zero,
    // among them the size of a segment, which is never zero on Linux.
    const bool is_filled_in = size >= unsent_at + sizeof unsent && info.tcpi_snd_mss != 0;
    if (info.tcpi_unacked != 0 || unsent != 0) {
        state.acknowledged = Acknowledged::not_all;
    } else if (is_filled_in) {
        state.acknowledged = Acknowledged::all;
    }
    return state;
#endif
}

/// Keeps the pause between two retransmissions short, where the system can. It doubles otherwise, and a command would
/// wait for long after the network has healed.
inline void retransmit_often([[maybe_unused]] int fd,
                             [[maybe_unused]] std::chrono::seconds longest_pause) noexcept {
#ifndef __APPLE__
    constexpr int longest_rto = 44;  // TCP_RTO_MAX_MS, from Linux 6.15 on
    set_option(fd, IPPROTO_TCP, longest_rto, std::chrono::milliseconds{longest_pause}.count());
    set_option(fd, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, 1);  // the first six pauses do not grow
#endif
}

/// Makes the kernel end the connection if bytes stay unacknowledged for this long. It retransmits at least once.
/// Returns whether the system has accepted the limit.
inline bool limit_retransmitting(int fd, std::chrono::milliseconds longest) noexcept {
#ifdef __APPLE__
    return set_option(fd, IPPROTO_TCP, TCP_RXT_CONNDROPTIME,
                      std::chrono::ceil<std::chrono::seconds>(longest).count());
#else
    return set_option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, longest.count());
#endif
}

/// What the kernel does when a socket is closed, also by the end of its process.
enum class Closing {
    reset,     ///< It drops the unacknowledged bytes, and the peer's next write fails.
    graceful,  ///< It retransmits them for a minute.
    /// It sends no reset, but gives the connection up as soon as it can if a packet is lost, even before the close.
    /// A system that cannot do so resets it.
    impatient,
};

/// Replaces what `prepare_tcp` and `limit_retransmitting` have set.
inline void set_closing(int fd, Closing closing) noexcept {
    if (closing == Closing::impatient) {
        reset_at_close(fd, !limit_retransmitting(fd, std::chrono::milliseconds{1}));
    } else {
        reset_at_close(fd, closing == Closing::reset);
        limit_retransmitting(fd, std::chrono::minutes{1});
    }
}

/// Changes nothing unless the kernel tells that the peer has acknowledged every byte so far.
inline void close_gracefully_if_delivered(int fd) noexcept {
    if (link_state(fd).acknowledged == Acknowledged::all) set_closing(fd, Closing::graceful);
}

struct Keepalive {
    std::chrono::seconds idle;      ///< The time before the first probe.
    std::chrono::seconds interval;  ///< The time between probes.
    int probes;                     ///< The link is closed when this many have no answer.
};

/// Enables TCP keepalive. No probe is sent while data is unacknowledged, so that gets the same time limit.
inline void set_keepalive(int fd, const Keepalive& keepalive) noexcept {
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPINTVL, keepalive.interval.count());
    set_option(fd, IPPROTO_TCP, TCP_KEEPCNT, keepalive.probes);
#ifdef __APPLE__
    set_option(fd, IPPROTO_TCP, TCP_KEEPALIVE, keepalive.idle.count());
#else
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, keepalive.idle.count());
#endif
    limit_retransmitting(fd, keepalive.idle + keepalive.probes * keepalive.interval);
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
