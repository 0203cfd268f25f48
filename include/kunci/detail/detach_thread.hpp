#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/detail/os/loaded_code.hpp>
#include <kunci/detail/start_thread.hpp>

#include <atomic>
#include <chrono>
#include <exception>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>

// A detached thread outlives its client. If kunci is part of a plug-in, the host may unload that next, and the thread
// would run into unmapped code. So every thread is detached by one of these functions, which keep the code loaded.

namespace kunci::detail {

/// Joins `thread`, or detaches it if it is the calling thread.
inline void join_or_detach_self(std::thread& thread) noexcept {
    KUNCI_ASSERT(thread.joinable());
    const os::CancellationDeferred deferred;
    if (thread.get_id() != std::this_thread::get_id()) return thread.join();
    os::keep_code_loaded();
    thread.detach();
}

/// The number of detached threads whose code is not kept loaded yet, because a thread is in `dlopen`.
[[gnu::visibility("hidden")]] inline std::atomic<int> threads_behind_loader{0};

/// Detaches a thread that is blocked for an unknown time. A second thread keeps the code loaded, and joins it.
///
/// The first cannot do that in advance: it would wait for `dlopen`, in which a plug-in's constructor may wait for it.
inline void detach_blocked(std::thread& thread) noexcept {
    KUNCI_ASSERT(thread.joinable());
    struct Shared {
        std::thread blocked;
        std::mutex mutex;
        os::ConditionVariable changed;
        bool is_kept_loaded = false;  // guarded by mutex
        bool is_counted = false;      // guarded by mutex
    };
    const os::CancellationDeferred deferred;
    std::shared_ptr<Shared> shared;
    try {
        shared = std::make_shared<Shared>();
        shared->blocked = std::move(thread);
        start_thread([shared] {
            os::keep_code_loaded();
            {
                const std::lock_guard lock{shared->mutex};
                shared->is_kept_loaded = true;
                if (shared->is_counted) --threads_behind_loader;
            }
            shared->changed.notify_all();
            shared->blocked.join();
        }).detach();
    } catch (const std::exception&) {  // no thread, or no memory
        return (shared ? shared->blocked : thread).detach();
    }
    // Without this wait, `LoadedCodeKeeper` would often keep the plug-in loaded for the life of a thread of the host.
    // It has an end, because the calling thread may be the one that is in `dlopen`. It is short, because the caller's
    // deadline may have passed.
    std::unique_lock lock{shared->mutex};
    shared->is_counted = !shared->changed.wait_for(lock, std::chrono::milliseconds{20},
                                                   [&] { return shared->is_kept_loaded; });
    if (shared->is_counted) ++threads_behind_loader;
}

/// Keeps the code loaded for the threads that are behind the loader. The calling thread then does not end before they
/// have had their turn. That wait has a limit, because a forked child has their count but not the threads.
[[gnu::visibility("hidden")]] inline void keep_code_loaded_for_others() noexcept {
    struct AtThreadExit {
        ~AtThreadExit() {
            const os::CancellationDeferred deferred;
            for (int waited_ms = 0; threads_behind_loader != 0 && waited_ms < 1000; ++waited_ms)
                std::this_thread::sleep_for(std::chrono::milliseconds{1});
        }
    };
    os::keep_code_loaded();
    [[maybe_unused]] static thread_local const AtThreadExit wait;
}

/// The thread that has loaded this code. The priority sets it before the application's own constructors run.
[[gnu::visibility("hidden"), gnu::init_priority(101)]] inline const std::thread::id loading_thread =
    std::this_thread::get_id();

/// A plug-in's constructor may make and destroy a client, and `dlclose` may follow before a detached thread gets its
/// turn at the loader. The loading thread then keeps the code loaded in its place, when it destroys this object.
///
/// No other thread may wait for the loader: the constructor may be about to join it.
class LoadedCodeKeeper {
  public:
    LoadedCodeKeeper() = default;
    LoadedCodeKeeper(const LoadedCodeKeeper&) = delete;
    LoadedCodeKeeper& operator=(const LoadedCodeKeeper&) = delete;
    ~LoadedCodeKeeper() {
        if (threads_behind_loader != 0 && std::this_thread::get_id() == loading_thread)
            keep_code_loaded_for_others();
    }
};

}  // namespace kunci::detail
