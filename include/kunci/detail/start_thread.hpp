#pragma once

#include <kunci/detail/os/signals_blocked.hpp>

#include <functional>
#include <thread>
#include <utility>

namespace kunci::detail {

/// Runs `body` on a new thread that never receives the signals sent to the process. The application's signal
/// handlers must not run on a thread that the application does not know. Throws `std::system_error` if the
/// thread cannot be created.
[[nodiscard]] inline std::thread start_thread(std::function<void()> body) {
    const os::SignalsBlocked blocked;  // the new thread inherits the mask
    return std::thread{std::move(body)};
}

}  // namespace kunci::detail
