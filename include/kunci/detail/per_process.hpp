#pragma once

#include <kunci/detail/process_mark.hpp>

#include <atomic>
#include <type_traits>
#include <utility>

namespace kunci::detail {

/// The source of a `PerProcess` value that is made without arguments.
struct NoSource {};

/// A value with threads, locks or descriptors in it, of which a forked child makes its own. The parent's cannot
/// be used there: a thread that is not there may hold its mutexes for ever. Nor can it be destroyed, so the child
/// leaves it where it is, after `T::leave_to_parent()`, which must not take a lock. Thread-safe.
///
/// Each process makes its value as `T{source}`.
template <typename T, typename Source = NoSource>
class PerProcess {
  public:
    explicit PerProcess(Source source = {}) : source_{std::forward<Source>(source)}, copy_{new_copy()} {}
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

    /// Null in a forked child that has not made its own.
    [[nodiscard]] T* find() const {
        Copy* copy = copy_.load(std::memory_order_acquire);
        return copy->mark.is_of_this_process() ? &copy->value : nullptr;
    }

    /// Throws what making it throws, in a forked child at the first call.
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

    [[nodiscard]] Copy* new_copy() const {
        if constexpr (std::is_same_v<Source, NoSource>) {
            return new Copy{T{}};
        } else {
            return new Copy{T{source_}};
        }
    }

    [[nodiscard]] Copy* renew(Copy* inherited) {
        Copy* const fresh = new_copy();
        if (copy_.compare_exchange_strong(inherited, fresh, std::memory_order_acq_rel)) {
            leave(inherited);
            return fresh;
        }
        delete fresh;
        return inherited;  // another thread of this process was first
    }

    /// Never freed, and reachable for ever, so that it does not look like a leak.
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
