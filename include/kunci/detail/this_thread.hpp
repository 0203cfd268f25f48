#pragma once

#include <kunci/detail/scheduler.hpp>
#include <kunci/detail/split_mix.hpp>

#include <atomic>
#include <bit>
#include <cstdint>

namespace kunci::detail {

/// Tells threads apart, also from those that have ended, and those of a simulation too. 0 is none.
using ThreadId = std::uint64_t;

/// A shared library may have a counter of its own, so each counts from a number that follows from its address.
[[nodiscard]] inline ThreadId new_thread_id() noexcept {
    static constinit std::atomic<ThreadId> count{0};
    std::uint64_t address{std::bit_cast<std::uintptr_t>(&count)};
    return split_mix(address) / 2 + ++count;
}

[[nodiscard]] inline ThreadId this_thread() noexcept {
    if (const Scheduler* const scheduler = Scheduler::current()) [[unlikely]]
        return scheduler->running();
    static constinit thread_local ThreadId own = 0;
    if (own == 0) own = new_thread_id();
    return own;
}

}  // namespace kunci::detail
