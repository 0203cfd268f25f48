#pragma once

#include <kunci/detail/cancellation.hpp>
#include <kunci/detail/process_mark.hpp>
#include <kunci/detail/scheduler.hpp>
#include <kunci/detail/start_thread.hpp>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>

namespace kunci::driver {

/// Whether this is one of kunci's own threads: then code of the application, an observer or a stop callback,
/// has been called from it, and must not wait for another of these threads, which may be waiting for it.
inline thread_local bool on_background_thread = false;

/// A thread from `start_thread`, or in a simulation one of those that the scheduler runs. One thread at a time, except for
/// `is_current()`.
class BackgroundThread {
  public:
    BackgroundThread() = default;
    BackgroundThread(const BackgroundThread&) = delete;
    BackgroundThread& operator=(const BackgroundThread&) = delete;
    /// As `join_unless_self()`. In a forked child, where there is no such thread, it does nothing.
    ~BackgroundThread() {
        if (!is_of_this_process()) return;
        join_unless_self();
        std::destroy_at(&handle_.thread);
    }

    /// Throws `std::system_error` if there can be no further thread. REQUIRES: there is none yet, or it has nothing to do any
    /// more: then it is joined.
    void start(std::function<void()> body) {
        join_unless_self();
        std::function<void()> run = [body = std::move(body)] {
            on_background_thread = true;
            body();
        };
        if (auto* const scheduler = kunci::detail::Scheduler::current()) {
            simulated_ = scheduler->start(std::move(run));
        } else {
            handle_.thread = kunci::detail::start_thread(std::move(run));
        }
    }

    /// False in a forked child, where there is no such thread.
    [[nodiscard]] bool is_of_this_process() const { return home_.is_of_this_process(); }
    [[nodiscard]] bool started() const { return simulated_ != 0 || handle_.thread.joinable(); }
    [[nodiscard]] bool is_current() const {
        if (simulated_ == 0) return handle_.thread.get_id() == std::this_thread::get_id();
        const auto* const scheduler = kunci::detail::Scheduler::current();
        return scheduler != nullptr && scheduler->running() == simulated_;
    }

    /// Ends with a thread that has been told to stop: waits for it, unless it is the calling thread itself (an
    /// observer or a stop callback gave up the last owner), which then simply runs out.
    void join_unless_self() {
        if (!started()) return;
        const kunci::detail::CancellationDeferred deferred;
        if (simulated_ != 0) {
            auto* const scheduler = kunci::detail::Scheduler::current();  // null: the simulation is over
            if (scheduler != nullptr && !is_current()) scheduler->join(simulated_);
            simulated_ = 0;
        } else if (is_current()) {
            handle_.thread.detach();
        } else {
            handle_.thread.join();
        }
    }

  private:
    // Destroyed by hand: the destructor of a std::thread that was never joined ends the program, and a forked
    // child cannot join it.
    union Handle {
        Handle() : thread{} {}
        Handle(const Handle&) = delete;
        Handle& operator=(const Handle&) = delete;
        ~Handle() {}  // NOLINT(modernize-use-equals-default): that would be deleted

        std::thread thread;
    };

    kunci::detail::ProcessMark home_;
    Handle handle_;
    kunci::detail::Scheduler::Thread simulated_ = 0;  // 0: it is one of the operating system, or none
};

/// One that is started by whoever needs it first. Thread-safe, but for the destructor.
class ThreadOnDemand {
  public:
    /// Runs `work->run()`, unless that was begun before. The thread keeps `work`. Throws `std::system_error` if there can be no
    /// further thread.
    template <typename Work>
    void start_once(const std::shared_ptr<Work>& work) {
        if (started_.load(std::memory_order_acquire)) return;
        const std::lock_guard lock{mutex_};
        if (started_.load(std::memory_order_relaxed)) return;
        thread_.start([work] { work->run(); });
        started_.store(true, std::memory_order_release);
    }

    [[nodiscard]] bool is_of_this_process() const { return thread_.is_of_this_process(); }
    void join_unless_self() { thread_.join_unless_self(); }

  private:
    std::atomic<bool> started_{false};
    std::mutex mutex_;
    BackgroundThread thread_;  // guarded by mutex_ until the destructor
};

}  // namespace kunci::driver
