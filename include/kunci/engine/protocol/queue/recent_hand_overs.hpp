#pragma once

#include <kunci/time.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <string_view>

namespace kunci::protocol {

/// Remembers the locks that a client has just handed to a waiter. The next wait for such a lock starts in the
/// queue, because a try would only be refused. Thread-safe.
///
/// The memory is fixed. A lock that is forgotten, or mistaken for another, costs one command.
class RecentHandOvers {
  public:
    void note(std::string_view key, TimePoint now) {
        const std::size_t hash = hash_of(key);
        hashes_[hash % hashes_.size()].store(hash, std::memory_order_relaxed);
        until_.store(saturating_add(now, recent_for), std::memory_order_relaxed);
    }

    /// Returns true once for each hand-over of `key`.
    [[nodiscard]] bool take(std::string_view key, TimePoint now) {
        if (now >= until_.load(std::memory_order_relaxed)) return false;
        std::size_t hash = hash_of(key);
        return hashes_[hash % hashes_.size()].compare_exchange_strong(hash, 0, std::memory_order_relaxed);
    }

  private:
    static constexpr Duration recent_for = std::chrono::milliseconds{100};

    [[nodiscard]] static std::size_t hash_of(std::string_view key) {
        return std::hash<std::string_view>{}(key);
    }

    // Relaxed: a thread may see one of these without the other. That too costs one command at most.
    std::array<std::atomic<std::size_t>, 16> hashes_{};
    std::atomic<TimePoint> until_{(TimePoint::min)()};
};

}  // namespace kunci::protocol
