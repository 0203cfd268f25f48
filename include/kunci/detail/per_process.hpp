#pragma once

#include <kunci/detail/process_mark.hpp>

#include <atomic>
#include <type_traits>
#include <utility>

namespace kunci::detail {

/// The `Source` of a `PerProcess` value that is constructed without arguments.
struct NoSource {};

/// Holds one `T` per process: a forked child constructs its own. For values that contain threads, mutexes or
/// file descriptors. Thread-safe.
///
/// The child cannot use the parent's value, because a thread that does not exist in the child may hold its
/// mutexes forever. The child cannot destroy that value either. It calls `T::leave_to_parent()` and leaks the
/// value. `leave_to_parent()` must not lock a mutex.
///
/// Each process constructs its value as `T{source}`.
template <typename T, typename Source = NoSource>
class PerProcess {
  public:
    explicit PerProcess(Source source = {})
        : source_{std::forward<Source>(source)}, copy_{new_copy(source_)} {}
    PerProcess(const PerProcess&) = delete;
    PerProcess& operator=(const PerProcess&) = delete;
    ~PerProcess() {
        Copy* copy = copy_.load(std::memory_order_acquire);
        if (copy->mark.is_of_this_process()) {
            delete copy;
        } else {
            leave(copy);
        }
    }

    /// Returns the value, or null in a forked child that has not constructed its own yet.
    [[nodiscard]] T* find() const {
        Copy* copy = copy_.load(std::memory_order_acquire);
        return copy->mark.is_of_this_process() ? &copy->value : nullptr;
    }

    /// Returns the value. The first call in a forked child constructs it, and throws if the constructor
    /// throws.
    [[nodiscard]] T& get() {
        Copy* copy = copy_.load(std::memory_order_acquire);
        if (!copy->mark.is_of_this_process()) [[unlikely]]
            copy = renew(copy);
        return copy->value;
    }

  private:
    struct Copy {
        T value;
        ProcessMark mark = {};
        Copy* next_left = nullptr;
    };

    [[nodiscard]] static Copy* new_copy([[maybe_unused]] const Source& source) {
        if constexpr (std::is_same_v<Source, NoSource>) {
            return new Copy{T{}};
        } else {
            return new Copy{T{source}};
        }
    }

    [[nodiscard]] Copy* renew(Copy* inherited) {
        Copy* const fresh = new_copy(source_);
        if (copy_.compare_exchange_strong(inherited, fresh, std::memory_order_acq_rel)) {
            leave(inherited);
            return fresh;
        }
        delete fresh;
        return inherited;  // another thread of this process won the race
    }

    /// Leaks `copy`. It stays reachable from a static list, so leak checkers do not report it.
    static void leave(Copy* copy) noexcept {
        static std::atomic<Copy*> left{nullptr};
        copy->value.leave_to_parent();
        copy->next_left = left.load();
        while (!left.compare_exchange_weak(copy->next_left, copy)) {
        }
    }

    Source source_;
    std::atomic<Copy*> copy_;
};

}  // namespace kunci::detail
