#pragma once

#include <kunci/detail/assert.hpp>

#include <time.h>

#include <chrono>

namespace kunci::detail::os {

[[nodiscard]] inline timespec to_timespec(std::chrono::nanoseconds time) noexcept {
    KUNCI_ASSERT(time.count() >= 0);
    const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(time);
    timespec result{};
    result.tv_sec = static_cast<time_t>(seconds.count());
    result.tv_nsec = static_cast<decltype(result.tv_nsec)>((time - seconds).count());
    return result;
}

}  // namespace kunci::detail::os
