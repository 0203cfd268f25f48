#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>

namespace kunci::detail {

/// How long a server must have been up before its grants count. It may have forgotten a holder, who learns of that from
/// its next heartbeat. The rest is for that holder to connect again, and to check its other locks.
inline constexpr Duration restart_grace = std::chrono::milliseconds{1500};

/// Returns the end of a wait that spans several acquires. The time for which a restart grace has put off the acquires
/// of its client, until `put_off_until`, does not count. A single try stays one.
[[nodiscard]] constexpr TimePoint end_of_wait(TimePoint began_at, TimePoint planned_end,
                                              TimePoint put_off_until) {
    if (planned_end <= began_at) return planned_end;
    return saturating_add(planned_end,
                          std::min(saturating_until(began_at, put_off_until), 2 * restart_grace));
}

}  // namespace kunci::detail
