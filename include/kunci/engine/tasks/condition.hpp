#pragma once

#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/detail/scheduler.hpp>

#include <mutex>

namespace kunci::detail::tasks {

/// A condition variable that works for operating system threads and for simulated threads.
class Condition {
  public:
    /// As `std::condition_variable::wait`.
    template <typename Predicate>
    void wait(std::unique_lock<std::mutex>& lock, Predicate holds) {
        Scheduler* const scheduler = Scheduler::current();
        if (scheduler == nullptr) return variable_.wait(lock, holds);
        while (!holds()) {
            lock.unlock();  // no notification is missed: simulated threads switch only at a wait
            scheduler->wait(this);
            lock.lock();
        }
    }

    void notify_all() noexcept {
        if (auto* const scheduler = Scheduler::current()) return scheduler->notify_all(this);
        variable_.notify_all();
    }

  private:
    os::ConditionVariable variable_;
};

}  // namespace kunci::detail::tasks
