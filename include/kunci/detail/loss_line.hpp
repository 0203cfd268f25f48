#pragma once

#include <cstdint>

namespace kunci::detail {

/// When a client without an observer writes the loss of a tenure to the standard error.
enum class LossLine : std::uint8_t {
    at_once,
    /// A call of the blocking client is expected to report the loss. If none has by the end of the guard, the line
    /// comes then.
    deferred,
    never,  ///< A call reports the loss, or no work has relied on the lock.
};

}  // namespace kunci::detail
