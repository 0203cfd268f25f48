#pragma once

// Replaces malloc() for the whole program, libraries included, so that it can be counted. To be included once.

#include <atomic>
#include <cstddef>

namespace kunci::benchmark {

/// Those of all threads so far.
inline std::atomic<long> allocations{0};

}  // namespace kunci::benchmark

// With another C library than glibc the number stays as it is.
#ifdef __GLIBC__

extern "C" {
void* glibc_malloc(std::size_t size) __asm__("__libc_malloc");
void* glibc_calloc(std::size_t count, std::size_t size) __asm__("__libc_calloc");
void* glibc_realloc(void* memory, std::size_t size) __asm__("__libc_realloc");

void* malloc(std::size_t size) noexcept {
    ++kunci::benchmark::allocations;
    return glibc_malloc(size);
}
void* calloc(std::size_t count, std::size_t size) noexcept {
    ++kunci::benchmark::allocations;
    return glibc_calloc(count, size);
}
void* realloc(void* memory, std::size_t size) noexcept {
    ++kunci::benchmark::allocations;
    return glibc_realloc(memory, size);
}
}

#endif
