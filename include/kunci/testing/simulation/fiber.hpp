#pragma once

#include <kunci/detail/os/stack_switch.hpp>

#include <setjmp.h>
#include <sys/mman.h>

#include <array>
#include <cstddef>
#include <cstring>
#include <new>
#include <utility>

#if defined(__has_feature)
#define KUNCI_HAS_FEATURE(feature) __has_feature(feature)
#else
#define KUNCI_HAS_FEATURE(feature) 0
#endif
#if defined(__SANITIZE_ADDRESS__) || KUNCI_HAS_FEATURE(address_sanitizer)
#define KUNCI_FIBERS_UNDER_ASAN 1
#include <sanitizer/common_interface_defs.h>
#elif defined(__SANITIZE_THREAD__) || KUNCI_HAS_FEATURE(thread_sanitizer)
#define KUNCI_FIBERS_UNDER_TSAN 1
#include <sanitizer/tsan_interface.h>
#endif
#undef KUNCI_HAS_FEATURE

namespace kunci::testing::detail {

/// The stack of a fiber. A guard page below it ends the program on a stack overflow.
class Stack {
  public:
    /// Maps the stack. Only the pages that are used take memory. Throws `std::bad_alloc`.
    Stack() : bottom_{::mmap(nullptr, size + guard, PROT_READ | PROT_WRITE, flags, -1, 0)} {
        if (bottom_ == MAP_FAILED) throw std::bad_alloc{};
        ::mprotect(bottom_, guard, PROT_NONE);
    }
    Stack(Stack&& other) noexcept : bottom_{std::exchange(other.bottom_, nullptr)} {}
    ~Stack() {
        if (bottom_ != nullptr) ::munmap(bottom_, size + guard);
    }

    static constexpr std::size_t size = std::size_t{1} << 18U;
    [[nodiscard]] void* bottom() const { return static_cast<char*>(bottom_) + guard; }

  private:
    static constexpr std::size_t guard = std::size_t{1} << 16U;  // at least one page on every platform
    static constexpr int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;

    void* bottom_;
};

/// A cooperative thread: it runs until it switches to another fiber. All fibers share one system thread.
///
/// Fibers switch by `_longjmp`. `swapcontext` would make a system call for the signal mask each time.
class Fiber {
  public:
    using Entry = void (*)(void*);

    /// Represents the code that is running now, on the thread's own stack.
    Fiber() = default;
    /// Creates a fiber that calls `entry(argument)` at the first switch to it. `entry` must never return.
    /// `stack` must outlive the fiber.
    Fiber(Stack& stack, Entry entry, void* argument)
        : has_begun_{false}, stack_{stack.bottom()}, entry_{entry}, argument_{argument} {
#ifdef KUNCI_FIBERS_UNDER_TSAN
        sanitizer_ = __tsan_create_fiber(0);
#endif
    }
    Fiber(const Fiber&) = delete;
    Fiber& operator=(const Fiber&) = delete;
    /// REQUIRES: the fiber is not running.
#ifdef KUNCI_FIBERS_UNDER_TSAN
    ~Fiber() {
        if (stack_ != nullptr) __tsan_destroy_fiber(sanitizer_);
    }
#else
    ~Fiber() = default;
#endif

    /// Suspends this fiber and resumes `next`. Returns when another fiber resumes this one.
    /// REQUIRES: this fiber is running.
    void give_way_to(Fiber& next) {
        exchange_exceptions(next);
        if (_setjmp(place_) == 0) {
            announce(next);
            if (next.has_begun_) kunci::detail::os::jump(next.place_, 1);
            next.has_begun_ = true;
            beginning = &next;
            kunci::detail::os::start_on_stack(next.stack_, Stack::size, &begin);
        }
        arrive();
    }

  private:
    static void begin() {
        Fiber* const self = beginning;
        self->arrive();
        self->entry_(self->argument_);
    }

    /// Swaps the exception-handling state. The C++ runtime keeps it per thread, but each fiber needs its own.
    void exchange_exceptions(Fiber& next) {
        void* const of_thread = kunci::detail::os::exception_state();
        std::memcpy(exceptions_.data(), of_thread, sizeof exceptions_);
        std::memcpy(of_thread, next.exceptions_.data(), sizeof exceptions_);
    }

    // Notifies the sanitizers of the stack switch. Must be inlined: otherwise ThreadSanitizer would pop this
    // function's return off the call stack of `next`.
    [[gnu::always_inline]] void announce([[maybe_unused]] Fiber& next) {
#if defined(KUNCI_FIBERS_UNDER_ASAN)
        __sanitizer_start_switch_fiber(&sanitizer_, next.stack_, next.stack_size_);
        came_from() = this;
#elif defined(KUNCI_FIBERS_UNDER_TSAN)
        if (stack_ == nullptr) sanitizer_ = __tsan_get_current_fiber();
        __tsan_switch_to_fiber(next.sanitizer_, 0);
#endif
    }
    void arrive() {
#ifdef KUNCI_FIBERS_UNDER_ASAN
        Fiber& before = *came_from();
        const void* stack = nullptr;
        __sanitizer_finish_switch_fiber(sanitizer_, &stack, &before.stack_size_);
        before.stack_ = const_cast<void*>(stack);
#endif
    }
#ifdef KUNCI_FIBERS_UNDER_ASAN
    [[nodiscard]] static Fiber*& came_from() {
        static thread_local Fiber* fiber = nullptr;
        return fiber;
    }
#endif

    static inline constinit thread_local Fiber* beginning = nullptr;  // the argument of begin()

    jmp_buf place_{};
    bool has_begun_ = true;
    void* stack_ = nullptr;  // null for the thread's own stack, until AddressSanitizer reports its address
    [[maybe_unused]] std::size_t stack_size_ = Stack::size;
    Entry entry_ = nullptr;
    void* argument_ = nullptr;
    std::array<void*, 2> exceptions_{};
    [[maybe_unused]] void* sanitizer_ = nullptr;
};

}  // namespace kunci::testing::detail
