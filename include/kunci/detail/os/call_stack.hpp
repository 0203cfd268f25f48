#pragma once

#include <unwind.h>

#include <cstdint>

namespace kunci::detail::os {

/// Whether `address` lies in the frames of the calls that are running now, and not on the stack of another fiber. It walks
/// those frames, as an exception would. A caller without unwind tables hides the frames above it.
[[nodiscard]] inline bool is_in_call_stack(const void* address) {
    struct Search {
        std::uintptr_t address;
        bool is_found = false;
    };
    // Stacks grow downwards.
    const _Unwind_Trace_Fn look_at_frame = [](_Unwind_Context* frame, void* state) {
        Search& running = *static_cast<Search*>(state);
        running.is_found = _Unwind_GetCFA(frame) >= running.address;
        return running.is_found ? _URC_END_OF_STACK : _URC_NO_REASON;
    };
    Search search{reinterpret_cast<std::uintptr_t>(address)};
    if (search.address < reinterpret_cast<std::uintptr_t>(__builtin_frame_address(0))) return false;
    _Unwind_Backtrace(look_at_frame, &search);
    return search.is_found;
}

}  // namespace kunci::detail::os
