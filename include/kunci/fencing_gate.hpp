#pragma once

#include <kunci/fencing_token.hpp>

#include <atomic>
#include <cstdint>

namespace kunci {

/// Checks fencing tokens for a resource inside this process. It rejects every token that is older than the
/// newest one admitted. Use one gate for each resource that a lock protects.
///
/// Call `admit()` before each write, and also before the first *read* that a write depends on. Otherwise the
/// old holder can write after the new holder has read, and the new holder then overwrites that write.
///
/// The gate is thread-safe and never blocks. The check and the access must be one atomic step, so do both
/// under the resource's own mutex.
class FencingGate {
  public:
    FencingGate() = default;
    /// Restores a gate from the saved result of `newest()`.
    explicit FencingGate(FencingToken newest) : newest_{newest.value_or(0)} {}

    /// Admits `token` and returns true, unless it is empty or a newer token has been admitted.
    [[nodiscard]] bool admit(FencingToken token) noexcept {
        const std::uint64_t number = token.value_or(0);
        std::uint64_t newest = newest_.load(std::memory_order_acquire);
        while (newest < number) {
            if (newest_.compare_exchange_weak(newest, number, std::memory_order_acq_rel)) return true;
        }
        return token && newest == number;
    }

    /// Returns the newest token admitted, or an empty token if there is none. To save it, take its `value_or(0)`.
    [[nodiscard]] FencingToken newest() const noexcept {
        return FencingToken{newest_.load(std::memory_order_acquire)};
    }

  private:
    std::atomic<std::uint64_t> newest_{0};
};

}  // namespace kunci
