#pragma once

#include <kunci/detail/signals_blocked.hpp>

#include <functional>
#include <thread>
#include <utility>

namespace kunci::detail {

/// Runs `body` on a new thread that never gets a signal sent to the application: a handler must not run on a thread that its author
/// does not know. Throws `std::system_error` if there can be no further thread.
[[nodiscard]] inline std::thread start_thread(std::function<void()> body) {
    const SignalsBlocked blocked;  // the new thread inherits the mask
    return std::thread{std::move(body)};
}

}  // namespace kunci::detail
