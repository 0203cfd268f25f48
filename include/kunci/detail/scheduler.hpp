#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>

namespace kunci::detail {

/// Schedules kunci's threads in place of the operating system. All of them run on one system thread, each
/// until it waits. This lets a simulation decide which thread runs when, and supply the random numbers. A
/// scheduler controls only the system thread that it runs on.
class Scheduler {
  public:
    /// The id of a scheduled thread. Ids start at 1.
    using Thread = std::uint64_t;

    Scheduler() = default;
    Scheduler(const Scheduler&) = delete;
    Scheduler& operator=(const Scheduler&) = delete;

    /// Returns the scheduler that controls the calling thread, or null if the operating system schedules it.
    [[nodiscard]] static Scheduler* current() noexcept { return installed; }

    /// Creates a thread. The new thread does not run before the calling thread waits.
    [[nodiscard]] virtual Thread start(std::function<void()> body) = 0;
    [[nodiscard]] virtual Thread running() const noexcept = 0;
    /// Blocks until `thread` has ended.
    virtual void join(Thread thread) = 0;

    /// Blocks until `condition` is notified. May wake spuriously.
    virtual void wait(const void* condition) = 0;
    virtual void notify_all(const void* condition) noexcept = 0;

    virtual void fill_random(void* bytes, std::size_t size) noexcept = 0;

    /// Notes that the calling thread takes a step of a wait for `key`, and why.
    virtual void trace_step(std::string_view key, std::string_view verb, std::string_view reason) = 0;
    /// Notes how many releases the background of the calling thread's client owes.
    virtual void note_owed_releases(std::size_t count) noexcept = 0;

  protected:
    ~Scheduler() = default;

    /// Makes `scheduler` control the calling thread for the lifetime of this object.
    class Scope {
      public:
        explicit Scope(Scheduler& scheduler) { installed = &scheduler; }
        Scope(const Scope&) = delete;
        Scope& operator=(const Scope&) = delete;
        ~Scope() { installed = before_; }

      private:
        Scheduler* before_ = installed;
    };

  private:
    static inline constinit thread_local Scheduler* installed = nullptr;
};

}  // namespace kunci::detail
