#pragma once

#include <kunci/time.hpp>

#include <condition_variable>
#include <mutex>
#include <stop_token>

namespace kunci::command {

/// Waits for `time`. Returns false at once on a stop request.
inline bool pause_for(Duration time, const std::stop_token& stop) {
    std::mutex mutex;
    std::unique_lock lock{mutex};
    std::condition_variable_any{}.wait_for(lock, stop, time, [] { return false; });
    return !stop.stop_requested();
}

}  // namespace kunci::command
