#pragma once

#include <kunci/detail/at_fork.hpp>
#include <kunci/detail/immortal.hpp>
#include <kunci/detail/os/futex.hpp>

#include <pthread.h>

#include <chrono>
#include <cstdint>

namespace kunci::detail {

/// Makes fork() wait while this object lives. Use it around short calls into a library that has global mutexes
/// and no fork handlers. Otherwise a child may inherit a mutex that no thread will unlock.
///
/// Many threads may defer at once, and the scopes of one thread may nest. A new scope waits for a fork that has
/// begun, and the next fork waits for that scope. So neither side starves.
class ForkDeferred {
  public:
    /// After this time, either side goes on without the other. An endless wait could deadlock the parent: a
    /// signal handler may fork inside a scope, and another fork handler may need a mutex of a waiting thread.
    static constexpr std::chrono::seconds longest_wait{1};

    ForkDeferred() noexcept {
        if (depth++ == 0) gate().enter();
    }
    ForkDeferred(const ForkDeferred&) = delete;
    ForkDeferred& operator=(const ForkDeferred&) = delete;
    ~ForkDeferred() {
        if (--depth == 0) gate().leave();
    }

    /// Whether the calling thread is inside a scope.
    [[nodiscard]] static bool is_active() noexcept { return depth != 0; }

  private:
    using Clock = std::chrono::steady_clock;

    /// Each side counts itself first, and then reads the other's count. So at least one sees the other.
    class Gate {
      public:
        Gate() {
            // A fork calls the newest handler first. It must wait here first, because a scope may need an `AtFork`.
            AtFork::install();
            ::pthread_atfork([] { gate().close(); }, [] { gate().open(); }, [] { gate().reset_in_child(); });
        }

        void enter() noexcept {
            ++inside_;
            if (forks_ != 0) [[unlikely]]
                let_forks_pass();
        }
        void leave() noexcept {
            if (--inside_ == 0 && forks_ != 0) os::wake_all_sleepers(&inside_);
        }

      private:
        void let_forks_pass() noexcept {
            const auto deadline = Clock::now() + longest_wait;
            ++waiting_;
            while (forks_ != 0 && Clock::now() < deadline) {
                leave();
                await_zero(forks_, deadline);
                ++inside_;
            }
            if (--waiting_ == 0) os::wake_all_sleepers(&waiting_);
        }

        void close() noexcept {
            const auto deadline = Clock::now() + longest_wait;
            await_zero(waiting_, deadline);
            ++forks_;
            await_zero(inside_, deadline);
        }
        void open() noexcept {
            if (--forks_ == 0) os::wake_all_sleepers(&forks_);
        }
        void reset_in_child() noexcept {
            inside_ = is_active() ? 1 : 0;
            waiting_ = 0;
            forks_ = 0;
        }

        static void await_zero(const os::Futex& count, Clock::time_point deadline) noexcept {
            for (std::uint32_t seen = count; seen != 0; seen = count) {
                const auto now = Clock::now();
                if (now >= deadline) return;
                os::sleep_on(count, seen, deadline - now);
            }
        }

        os::Futex inside_{0};   // threads inside a scope
        os::Futex waiting_{0};  // threads whose scope waits for a fork
        os::Futex forks_{0};    // threads inside fork()
    };

    [[nodiscard]] static Gate& gate() noexcept { return immortal<Gate>(); }

    static inline constinit thread_local int depth = 0;
};

}  // namespace kunci::detail
