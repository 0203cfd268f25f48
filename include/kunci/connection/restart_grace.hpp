#pragma once

#include <kunci/time.hpp>

#include <chrono>

namespace kunci::detail {

/// How long a server must have been up before its grants count. It may have forgotten a holder, who learns of that from
/// its next heartbeat. The rest is for that holder to connect again, and to check its other locks.
inline constexpr Duration restart_grace = std::chrono::milliseconds{1500};

}  // namespace kunci::detail
