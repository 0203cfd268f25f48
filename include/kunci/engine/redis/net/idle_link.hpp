#pragma once

#include <kunci/detail/os/tcp.hpp>
#include <kunci/time.hpp>

#include <chrono>

namespace kunci::detail::redis {

/// Enables TCP keepalive. A NAT or a firewall forgets an idle link, some after one minute, and then silently
/// drops its packets. With these settings a link is never idle for that long. It is closed after a minute
/// without a response.
inline void keep_link_alive(int fd) {
    using std::chrono::seconds;
    os::set_keepalive(fd, {.idle = seconds{30}, .interval = seconds{10}, .probes = 3});
}

/// Makes the kernel give up a link within two seconds, until `keep_link_alive` is called. A handshake may have to wait
/// long for a busy server, and only the kernel can tell that from a dead link.
inline void watch_new_link(int fd, Duration round_trip) {
    using std::chrono::seconds;
    const seconds pause = seconds{1} + std::chrono::floor<seconds>(3 * round_trip);
    os::retransmit_often(fd, pause);
    os::set_keepalive(fd, {.idle = pause, .interval = pause, .probes = 1});
}

/// Hardly any network forgets a link that has been idle for less than this.
inline constexpr Duration link_is_sound_for = std::chrono::seconds{1};
/// Replaces `link_is_sound_for` once the network has forgotten a link. The network's idle timeout is unknown.
inline constexpr Duration forgettable_link_is_sound_for = std::chrono::milliseconds{100};

/// Returns the deadline for the first reply on an idle link. The link may be dead, and only silence shows
/// that. The wait gets half of the remaining time if the other half is enough to reconnect, and all of it
/// otherwise. `connecting` is the time that a connect takes.
[[nodiscard]] inline Deadline wait_on_idle_link(TimePoint now, Deadline deadline, Duration connecting) {
    constexpr int enough = 4;  // one share to connect, one for the reply, two as a margin
    const Duration half = saturating_until(now, deadline) / 2;
    return half / enough < connecting ? deadline : saturating_add(now, half);
}

}  // namespace kunci::detail::redis
