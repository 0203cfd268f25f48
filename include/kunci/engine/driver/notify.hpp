#pragma once

#include <kunci/detail/cancellation.hpp>
#include <kunci/observer.hpp>

namespace kunci::driver {

/// Tells the observer, if there is one, outside of every lock; what it throws is dropped.
inline void notify(Observer* observer, const Event& event) noexcept {
    if (observer == nullptr) return;
    const kunci::detail::CancellationDeferred deferred;
    try {
        observer->on_event(event);
    } catch (...) {  // NOLINT(bugprone-empty-catch): an observer must not disturb what it watches
    }
}

}  // namespace kunci::driver
