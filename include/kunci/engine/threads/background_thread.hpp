#pragma once

#include <kunci/detail/detach_thread.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/process_mark.hpp>
#include <kunci/detail/scheduler.hpp>
#include <kunci/detail/start_thread.hpp>

#include <functional>
#include <memory>
#include <thread>
#include <utility>

namespace kunci::detail::threads {

/// True on kunci's own threads. A callback (an observer or a stop callback) running there must not wait for
/// another kunci thread: that thread may be waiting for the callback.
inline thread_local bool on_background_thread = false;

/// Lets the callbacks that the calling thread runs follow the rules of kunci's threads.
struct AsBackgroundThread {
    AsBackgroundThread() = default;
    AsBackgroundThread(const AsBackgroundThread&) = delete;
    AsBackgroundThread& operator=(const AsBackgroundThread&) = delete;
    ~AsBackgroundThread() { on_background_thread = was_one; }

    const bool was_one = std::exchange(on_background_thread, true);
};

/// A thread made by `start_thread`, or by the scheduler in a simulation. Not thread-safe, except for
/// `is_current()`.
class BackgroundThread {
  public:
    BackgroundThread() = default;
    BackgroundThread(const BackgroundThread&) = delete;
    BackgroundThread& operator=(const BackgroundThread&) = delete;
    /// Calls `join_unless_self()`. Does nothing in a forked child, where the thread does not exist.
    ~BackgroundThread() {
        if (!is_of_this_process()) return;
        join_unless_self();
        std::destroy_at(&handle_.thread);
    }

    /// Joins the previous thread, if any, and runs `body` on a new one. Throws `std::system_error` if no
    /// thread can be started. REQUIRES: the previous thread has finished its work.
    void start(std::function<void()> body) {
        join_unless_self();
        std::function<void()> run = [body = std::move(body)] {
            on_background_thread = true;
            body();
        };
        if (auto* const scheduler = Scheduler::current()) {
            simulated_ = scheduler->start(std::move(run));
        } else {
            handle_.thread = start_thread(std::move(run));
        }
    }

    /// False in a forked child, where the thread does not exist.
    [[nodiscard]] bool is_of_this_process() const { return home_.is_of_this_process(); }
    [[nodiscard]] bool started() const { return simulated_ != 0 || handle_.thread.joinable(); }
    [[nodiscard]] bool is_current() const {
        if (simulated_ == 0) return handle_.thread.get_id() == std::this_thread::get_id();
        const auto* const scheduler = Scheduler::current();
        return scheduler != nullptr && scheduler->running() == simulated_;
    }

    /// Joins the thread, or detaches it if it is the calling thread. The latter happens when an observer or a
    /// stop callback drops the last owner. REQUIRES: the thread has been asked to stop.
    void join_unless_self() {
        if (!started()) return;
        const os::CancellationDeferred deferred;
        if (simulated_ != 0) {
            auto* const scheduler = Scheduler::current();  // null: the simulation is over
            if (scheduler != nullptr && !is_current()) scheduler->join(simulated_);
            simulated_ = 0;
        } else {
            join_or_detach_self(handle_.thread);
        }
    }

  private:
    // The thread is destroyed manually. Destroying a joinable std::thread terminates the program, and a
    // forked child cannot join it.
    union Handle {
        Handle() : thread{} {}
        Handle(const Handle&) = delete;
        Handle& operator=(const Handle&) = delete;
        ~Handle() {}  // NOLINT(modernize-use-equals-default): a defaulted one would be deleted

        std::thread thread;
    };

    ProcessMark home_;
    Handle handle_;
    Scheduler::Thread simulated_ = 0;  // 0: an operating system thread, or no thread
};

}  // namespace kunci::detail::threads
