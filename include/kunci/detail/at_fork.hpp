#pragma once

#include <kunci/detail/immortal.hpp>
#include <kunci/detail/intrusive_list.hpp>

#include <pthread.h>

#include <functional>
#include <mutex>
#include <utility>

namespace kunci::detail {

/// Calls a function in every child that the process forks while this object lives, before fork() returns there.
/// Thread-safe.
class AtFork : public ListLink {
  public:
    /// `in_child` must neither throw nor lock a mutex. A thread that does not exist in the child may hold it.
    explicit AtFork(std::function<void()> in_child) : in_child_{std::move(in_child)} {
        const std::lock_guard lock{all_.mutex};
        all_.list.push_back(*this);
    }
    AtFork(const AtFork&) = delete;
    AtFork& operator=(const AtFork&) = delete;
    ~AtFork() {
        const std::lock_guard lock{all_.mutex};
        leave_list();
    }

    /// Registers the fork handlers, unless that is done.
    static void install() { static_cast<void>(all()); }

  private:
    struct All {
        All() {
            ::pthread_atfork([] { all().mutex.lock(); }, [] { all().mutex.unlock(); }, call_all);
        }

        std::mutex mutex;            // held during a fork, so that the child sees a consistent list
        IntrusiveList<AtFork> list;  // guarded by mutex
    };

    [[nodiscard]] static All& all() { return immortal<All>(); }

    static void call_all() {
        all().list.for_each([](const AtFork& each) { each.in_child_(); });
        all().mutex.unlock();
    }

    All& all_ = all();  // a shared library may have a list of its own
    const std::function<void()> in_child_;
};

}  // namespace kunci::detail
