#pragma once

#include <kunci/detail/os/cancellation.hpp>
#include <kunci/observer.hpp>

namespace kunci::detail::tasks {

/// Calls the observer, if there is one, and ignores its exceptions. REQUIRES: no mutex is held.
inline void notify(Observer* observer, const Event& event) noexcept {
    if (observer == nullptr) return;
    const os::CancellationDeferred deferred;
    try {
        observer->on_event(event);
    } catch (...) {  // NOLINT(bugprone-empty-catch): an observer must not disturb the lock
    }
}

}  // namespace kunci::detail::tasks
