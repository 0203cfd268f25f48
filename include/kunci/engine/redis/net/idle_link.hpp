#pragma once

#include <kunci/detail/os/tcp.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>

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

/// Whether a TCP connection has been idle for longer than `sound_for`. `unused` is the time since the last
/// answered command was sent. The wait for that command's reply does not count as idle.
/// `measured_wait`: see `os::last_reply_took`.
[[nodiscard, gnu::cold]] inline bool is_idle_link(int fd, Duration unused, Duration measured_wait,
                                                  Duration sound_for) {
    const std::optional<Duration> wait = os::last_reply_took(fd, measured_wait);
    return wait && unused - std::max(*wait, Duration::zero()) > sound_for;
}

/// Returns the deadline for the first reply on an idle link. The link may be dead, and only silence shows
/// that. The other half of the time is for a new link.
[[nodiscard]] inline Deadline wait_on_idle_link(TimePoint now, Deadline deadline) {
    return saturating_add(now, saturating_until(now, deadline) / 2);
}

}  // namespace kunci::detail::redis
