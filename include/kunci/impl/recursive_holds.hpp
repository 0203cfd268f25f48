#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/this_thread.hpp>
#include <kunci/distributed_mutex.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail {

/// Whether two results of `LockOperations::identity()` stand for the same client.
[[nodiscard]] inline bool is_same_client(const std::weak_ptr<const void>& a,
                                         const std::weak_ptr<const void>& b) {
    return !a.owner_before(b) && !b.owner_before(a);
}

/// What a `RecursiveMutex` is made of. The thread that locks it shares this, so the mutex may end first.
struct RecursiveLock {
    RecursiveLock(LockOperations& locks, std::string_view name, LockOptions lock_options)
        : client{locks.identity()}, key{name}, options{std::move(lock_options)}, mutex{locks, key, options} {}

    const std::weak_ptr<const void> client;
    const std::string key;
    const LockOptions options;
    DistributedMutex mutex;
};

/// The locks that the calling thread holds through a `RecursiveMutex`. It unlocks those that are left when it ends.
class RecursiveHolds {
  public:
    struct Hold {
        std::shared_ptr<RecursiveLock> outermost;
        std::size_t depth = 1;
        ThreadId thread = this_thread();  // the threads of a simulation share one list
        Hold* next = nullptr;
    };

    /// Returns the hold of the client and the key of `lock`, or null.
    [[nodiscard]] static Hold* find(const RecursiveLock& lock) noexcept {
        for (Hold* each = newest(); each != nullptr; each = each->next) {
            const RecursiveLock& held = *each->outermost;
            if (held.key == lock.key && is_same_client(held.client, lock.client) &&
                each->thread == this_thread())
                return each;
        }
        return nullptr;
    }

    /// REQUIRES: this thread has locked the mutex of `hold`, and has no hold of that lock yet.
    static void add(std::unique_ptr<Hold> hold) noexcept {
        KUNCI_ASSERT(find(*hold->outermost) == nullptr);
        static thread_local const UnlockAtThreadEnd unlock_at_end;
        hold->next = newest();
        newest() = hold.release();
    }

    /// Unlocks the mutex of `hold`, whatever its depth.
    static void end(Hold& hold) noexcept {
        Hold** link = &newest();
        while (*link != &hold) link = &(*link)->next;
        *link = hold.next;
        // Only now, because an observer or a stop callback may lock a mutex during the release.
        const std::unique_ptr<Hold> ended{&hold};
        ended->outermost->mutex.unlock();
    }

  private:
    struct UnlockAtThreadEnd {
        UnlockAtThreadEnd() = default;
        UnlockAtThreadEnd(const UnlockAtThreadEnd&) = delete;
        UnlockAtThreadEnd& operator=(const UnlockAtThreadEnd&) = delete;
        ~UnlockAtThreadEnd() {
            while (newest() != nullptr) end(*newest());
        }
    };

    /// The start of a list, and no container, because destructors of static objects may lock after a container's end.
    /// Exported, so that all shared libraries of a program count together.
    [[nodiscard, gnu::visibility("default"), gnu::noinline]] static Hold*& newest() noexcept {
        static constinit thread_local Hold* newest = nullptr;
        return newest;
    }
};

}  // namespace kunci::detail
