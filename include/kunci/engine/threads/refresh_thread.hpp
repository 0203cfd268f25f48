#pragma once

#include <kunci/engine/protocol/refresh/refresh_queue.hpp>
#include <kunci/engine/tasks/condition.hpp>
#include <kunci/engine/tasks/refresher.hpp>
#include <kunci/engine/threads/task_thread.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <mutex>
#include <optional>

namespace kunci::detail::threads {

/// A refresher for which other threads can wait until it has let go of a lease.
class AwaitedRefresher final : public tasks::Refresher {
  public:
    using Refresher::Refresher;

    /// Removes `lease`. After the call no refresh of it is ever sent, and the refresher no longer uses it.
    /// `has_requests`: a refresh still lacks its outcome. `may_wait`: the call may wait for that reply.
    /// REQUIRES: the tenure is over, so no new refresh can start.
    ///
    /// If the connection cannot submit, the call waits for the command that is being executed.
    void forget(const protocol::Refreshable& lease, bool has_requests, bool may_wait) {
        cancel_and_wait(lease);
        if (has_requests) drain(lease, may_wait);
    }

    [[nodiscard]] std::optional<TimePoint> advance() {
        if (has_waiters_) serve_waiters();
        return Refresher::advance();
    }

  private:
    /// A thread that waits until a lease has no refresh in flight. Lives on that thread's stack.
    struct Waiter {
        const protocol::Refreshable& lease;
        const bool may_wait;
        Waiter* next;
        bool done = false;
    };

    void drain(const protocol::Refreshable& lease, bool may_wait) {
        std::unique_lock lock{mutex_};
        Waiter waiter{lease, may_wait, waiters_};
        waiters_ = &waiter;
        has_waiters_ = true;
        wake();
        drained_.wait(lock, [&] { return waiter.done; });
    }

    void serve_waiters() {
        const std::lock_guard lock{mutex_};
        for (Waiter** each = &waiters_; *each != nullptr;) {
            if (!let_go((*each)->lease, (*each)->may_wait)) {
                each = &(*each)->next;
            } else {
                (*each)->done = true;
                *each = (*each)->next;
            }
        }
        has_waiters_ = waiters_ != nullptr;
        drained_.notify_all();
    }

    std::atomic<bool> has_waiters_{false};  // written with mutex_ held
    std::mutex mutex_;
    Waiter* waiters_ = nullptr;  // a linked list; guarded by mutex_, as are its elements
    tasks::Condition drained_;
};

/// If the connection cannot submit, refreshes are sent one at a time. Each lease then gets such a thread of its own.
/// REQUIRES: `forget` was called for every lease before the destructor.
using RefreshThread = TaskThread<AwaitedRefresher>;

}  // namespace kunci::detail::threads
