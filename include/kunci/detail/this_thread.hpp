#pragma once

#include <kunci/detail/scheduler.hpp>
#include <kunci/detail/split_mix.hpp>

#include <atomic>
#include <bit>
#include <cstdint>

namespace kunci::detail {

/// Identifies a thread, real or simulated. The id of an ended thread is not reused. 0 means no thread.
using ThreadId = std::uint64_t;

/// Returns an unused id. A shared library may have its own copy of the counter. To keep their ids apart, each
/// counter starts at a hash of its own address.
[[nodiscard]] inline ThreadId new_thread_id() noexcept {
    static constinit std::atomic<ThreadId> count{0};
    std::uint64_t address{std::bit_cast<std::uintptr_t>(&count)};
    return split_mix(address) / 2 + ++count;
}

/// Exported, so that a thread has one id in all shared libraries of a program.
[[nodiscard, gnu::visibility("default")]] inline ThreadId this_thread() noexcept {
    if (const Scheduler* const scheduler = Scheduler::current()) [[unlikely]]
        return scheduler->running();
    static constinit thread_local ThreadId own = 0;
    if (own == 0) own = new_thread_id();
    return own;
}

}  // namespace kunci::detail
