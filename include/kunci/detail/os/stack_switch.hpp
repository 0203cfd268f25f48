#pragma once

// What the fibers of the simulation need. Locks do not use this.

#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/system.hpp>

#include <setjmp.h>

#include <cstddef>
#include <cstdint>
#include <cstdlib>

// glibc starts a stack by makecontext(3), on any processor. musl lacks that function, and macOS has deprecated
// it. A few instructions take its place there. On other processors, a musl program must link libucontext.
#if (defined(__GLIBC__) && defined(KUNCI_OS_LINUX_CALLS)) || !(defined(__x86_64__) || defined(__aarch64__))
#define KUNCI_OS_UCONTEXT
#include <ucontext.h>
#endif

#ifdef __APPLE__
#define KUNCI_OS_SYMBOL(name) __asm__("_" name)
#else
#define KUNCI_OS_SYMBOL(name) __asm__(name)
#endif

namespace kunci::detail::os {

/// Calls `_longjmp` directly. With _FORTIFY_SOURCE, glibc would reject a jump to another stack.
[[noreturn]] void jump(jmp_buf place, int value) KUNCI_OS_SYMBOL("_longjmp");

/// Returns the thread's exception-handling state, which has two words. libc++ has this function, but no header
/// that declares it.
[[nodiscard]] void* exception_state() noexcept KUNCI_OS_SYMBOL("__cxa_get_globals");

/// Leaves the current stack, and calls `entry` on another one. `entry` must never return.
/// AddressSanitizer must not mark this frame, because it would never remove the marks.
[[noreturn, gnu::noinline, gnu::no_sanitize_address]] inline void start_on_stack(void* bottom,
                                                                                 std::size_t size,
                                                                                 void (*entry)()) {
    KUNCI_ASSERT(reinterpret_cast<std::uintptr_t>(bottom) % 16 == 0 && size % 16 == 0);
#ifdef KUNCI_OS_UCONTEXT
    ucontext_t context{};
    ::getcontext(&context);
    context.uc_stack.ss_sp = bottom;
    context.uc_stack.ss_size = size;
    ::makecontext(&context, entry, 0);
    ::setcontext(&context);
#else
    // The frame pointer and the return address become zero, so that unwinders and debuggers stop at `entry`.
    void* const top = static_cast<char*>(bottom) + size;
#ifdef __x86_64__
    __asm__ volatile("mov %0, %%rsp\n xor %%ebp, %%ebp\n push %%rbp\n jmp *%1" ::"a"(top), "c"(entry)
                     : "memory");
#else
    // With branch protection, a jump to a function must go through x16 or x17.
    __asm__ volatile("mov sp, %0\n mov x16, %1\n mov x29, xzr\n mov x30, xzr\n br x16" ::"r"(top), "r"(entry)
                     : "x16", "memory");
#endif
#endif
    std::abort();
}

}  // namespace kunci::detail::os

#undef KUNCI_OS_SYMBOL
#undef KUNCI_OS_UCONTEXT
