#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/system.hpp>
#include <kunci/detail/os/timespec.hpp>

#include <poll.h>

#include <chrono>
#include <cstddef>

namespace kunci::detail::os {

/// Like poll(2), with a timeout as exact as the system allows. Many servers reply within a millisecond.
[[nodiscard]] inline int poll_for(pollfd* polls, std::size_t count, std::chrono::nanoseconds longest) {
    KUNCI_ASSERT(longest.count() >= 0 && longest <= std::chrono::hours{24});
#ifdef KUNCI_OS_LINUX_CALLS
    const timespec time = to_timespec(longest);
    return ::ppoll(polls, count, &time, nullptr);
#else
    // macOS has no ppoll(2), and pselect(2) takes no descriptor above 1023. Rounding down would spin.
    const auto time = std::chrono::ceil<std::chrono::milliseconds>(longest);
    return ::poll(polls, static_cast<nfds_t>(count), static_cast<int>(time.count()));
#endif
}

}  // namespace kunci::detail::os
