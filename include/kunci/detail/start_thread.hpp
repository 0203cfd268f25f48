#pragma once

#include <kunci/detail/os/signals_blocked.hpp>

#include <functional>
#include <thread>
#include <utility>

namespace kunci::detail {

/// A thread of `start_thread()` calls this last, if it is set. Other threads ignore it.
inline thread_local void (*at_thread_end)() = nullptr;

/// Runs `body` on a new thread that never receives the signals sent to the process. The application's signal
/// handlers must not run on a thread that the application does not know. Throws `std::system_error` if the
/// thread cannot be created.
[[nodiscard]] inline std::thread start_thread(std::function<void()> body) {
    const os::SignalsBlocked blocked;  // the new thread inherits the mask
    return std::thread{[body = std::move(body)]() mutable {
        body();
        body = nullptr;  // its captures may own a connection
        if (at_thread_end != nullptr) at_thread_end();
    }};
}

}  // namespace kunci::detail
