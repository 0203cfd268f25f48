#pragma once

#include <kunci/connection/command.hpp>

// What the marks of a command say that it does. A refresh has both marks, and so is neither of these.

namespace kunci::detail::redis {

/// Whether the command may grant a lock that the client does not hold yet.
[[nodiscard]] inline bool is_acquire(const Command& command) noexcept {
    return command.grant_test() != nullptr && !command.is_urgent();
}

/// Whether the command is urgent, and neither grants nor extends a lock. That is also true of a few queries.
[[nodiscard]] inline bool is_release(const Command& command) noexcept {
    return command.grant_test() == nullptr && command.is_urgent();
}

}  // namespace kunci::detail::redis
