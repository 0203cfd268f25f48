#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

namespace kunci::detail {

/// Runs what are threads to this library, in the place of the operating system: all of them on one thread, each until it waits.
/// So a simulation decides who goes on and when, and what is random. It is in charge of the thread that it runs on, and of no
/// other.
class Scheduler {
  public:
    /// One that it runs, from 1.
    using Thread = std::uint64_t;

    Scheduler() = default;
    Scheduler(const Scheduler&) = delete;
    Scheduler& operator=(const Scheduler&) = delete;

    /// Who is in charge of the calling thread; null: the operating system.
    [[nodiscard]] static Scheduler* current() noexcept { return in_charge; }

    /// It begins when the calling one waits.
    [[nodiscard]] virtual Thread start(std::function<void()> body) = 0;
    [[nodiscard]] virtual Thread running() const noexcept = 0;
    /// Returns when that one has ended.
    virtual void join(Thread thread) = 0;

    /// Returns when somebody has notified `condition`, or sooner.
    virtual void wait(const void* condition) = 0;
    virtual void notify_all(const void* condition) noexcept = 0;

    virtual void fill_random(void* bytes, std::size_t size) noexcept = 0;

  protected:
    ~Scheduler() = default;

    /// While it lives, `scheduler` is in charge of the calling thread.
    class Scope {
      public:
        explicit Scope(Scheduler& scheduler) : before_{in_charge} { in_charge = &scheduler; }
        Scope(const Scope&) = delete;
        Scope& operator=(const Scope&) = delete;
        ~Scope() { in_charge = before_; }

      private:
        Scheduler* before_;
    };

  private:
    static inline constinit thread_local Scheduler* in_charge = nullptr;
};

}  // namespace kunci::detail
