#pragma once

#include <kunci/detail/immortal.hpp>
#include <kunci/detail/os/stop_flag.hpp>

#include <pthread.h>

#include <mutex>
#include <stop_token>

namespace kunci::detail {

/// Stops the tokens of a stop source in every child that the process forks while this object lives. They are
/// stopped before fork() returns in the child. Thread-safe.
///
/// Stop callbacks registered before the fork do not run in the child, for two reasons. First, most children
/// are about to exec: a callback that aborts or signals other processes would end work whose lock is still
/// held. Second, a callback may live on the stack of a thread that does not exist in the child.
class StopAtFork {
  public:
    /// REQUIRES: `source` has a stop state and outlives this object.
    explicit StopAtFork(const std::stop_source& source) : source_{source} {
        const std::lock_guard lock{all_.mutex};
        next_ = all_.first;
        if (next_ != nullptr) next_->before_ = this;
        all_.first = this;
    }
    StopAtFork(const StopAtFork&) = delete;
    StopAtFork& operator=(const StopAtFork&) = delete;
    ~StopAtFork() {
        const std::lock_guard lock{all_.mutex};
        (before_ != nullptr ? before_->next_ : all_.first) = next_;
        if (next_ != nullptr) next_->before_ = before_;
    }

  private:
    struct All {
        All() {
            ::pthread_atfork([] { all().mutex.lock(); }, [] { all().mutex.unlock(); }, stop_all);
        }

        std::mutex mutex;             // held during a fork, so that the child sees a consistent list
        StopAtFork* first = nullptr;  // guarded by mutex, as are the links
    };

    [[nodiscard]] static All& all() { return immortal<All>(); }

    static void stop_all() {
        for (const StopAtFork* each = all().first; each != nullptr; each = each->next_) {
            os::stop_without_callbacks(each->source_);
        }
        all().mutex.unlock();
    }

    All& all_ = all();  // a shared library may have a list of its own
    const std::stop_source& source_;
    StopAtFork* before_ = nullptr;
    StopAtFork* next_ = nullptr;
};

}  // namespace kunci::detail
