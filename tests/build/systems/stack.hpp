#pragma once

#include <pthread.h>

#include <cstddef>
#include <cstdint>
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
    // A plain loop over words is quick even unoptimized and under qemu. A call with a short deadline may be
    // waiting for this thread to end.
    const auto* word = reinterpret_cast<const volatile std::uint64_t*>(stack.data());
    while (*word == 0) ++word;
    return stack.data() + stack.size() - reinterpret_cast<const volatile char*>(word);
}

}  // namespace kunci::test
