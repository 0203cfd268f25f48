#pragma once

#include <kunci/detail/immortal.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/condition_variable.hpp>

#include <pthread.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>

namespace kunci::detail::os {

/// The threads that sleep on addresses with the same hash. This stands in for futex(2): macOS has no public
/// call of that kind before 14.4. Thread-safe.
class Sleepers {
  public:
    template <typename Predicate>
    void sleep_while(Predicate holds, std::chrono::nanoseconds longest) noexcept {
        const CancellationDeferred deferred;
        std::unique_lock lock{mutex_};
        woken_.wait_for(lock, longest, [&] { return !holds(); });
    }

    void wake_all() noexcept {
        const std::lock_guard lock{mutex_};  // a sleeper holds it from its check until it waits
        woken_.notify_all();
    }

  private:
    std::mutex mutex_;
    ConditionVariable woken_;
};

/// All sleepers of the process. A forked child starts afresh: a thread that it lacks may have held a mutex.
struct SleeperTable {
    SleeperTable() {
        ::pthread_atfork(nullptr, nullptr, [] { std::construct_at(&immortal<SleeperTable>().buckets); });
    }

    std::array<Sleepers, 127> buckets;  // a prime, because the stacks of threads lie whole pages apart
};

/// The table in use. It is exported, because a shared library with hidden symbols makes a table of its own.
[[gnu::visibility("default")]] inline constinit std::atomic<void*> sleeper_table{nullptr};

[[nodiscard]] inline Sleepers& sleepers_at(const void* address) noexcept {
    void* none = nullptr;
    if (sleeper_table == none) sleeper_table.compare_exchange_strong(none, &immortal<SleeperTable>());
    auto& buckets = static_cast<SleeperTable*>(sleeper_table.load())->buckets;
    return buckets[reinterpret_cast<std::uintptr_t>(address) % buckets.size()];
}

}  // namespace kunci::detail::os
