#pragma once

#include <pthread.h>

#include <algorithm>
#include <cstddef>
#include <span>

namespace kunci::test {

/// The stack of the calling thread. It grows from its end to its beginning.
[[nodiscard]] inline std::span<const char> own_stack() {
    pthread_attr_t attributes;
    ::pthread_getattr_np(::pthread_self(), &attributes);
    void* bottom = nullptr;
    std::size_t size = 0;
    ::pthread_attr_getstack(&attributes, &bottom, &size);
    ::pthread_attr_destroy(&attributes);
    return {static_cast<const char*>(bottom), size};
}

/// How many bytes of its stack the calling thread has used so far. musl maps a new stack for each thread, so
/// the rest is still zero. REQUIRES: this is not the main thread.
[[nodiscard]] inline std::ptrdiff_t deepest_stack_use() {
    const auto stack = own_stack();
    return stack.end() - std::ranges::find_if(stack, [](char byte) { return byte != 0; });
}

}  // namespace kunci::test
