#pragma once

#include <kunci/detail/intrusive_list.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/lock_options.hpp>

#include <algorithm>
#include <mutex>
#include <string_view>

namespace kunci::detail::threads {

/// The `Pin`s of one client in one process. Thread-safe.
class PinnedLocks {
  public:
    void add(Pin& pin) noexcept {
        const std::lock_guard lock{mutex_};
        pins_.push_back(pin);
    }
    void remove(Pin& pin) noexcept {
        const std::lock_guard lock{mutex_};
        pin.leave_list();
    }

    /// Whether a wait without a limit would be for a lock that is released only after it. `key` has the prefix.
    [[nodiscard]] bool would_deadlock(std::string_view key, const LockOptions& options) const {
        const auto blocks = [&](const auto& held) { return held->blocks_for_ever(key, options); };
        bool would = false;
        const std::lock_guard lock{mutex_};
        pins_.for_each([&](const Pin& pin) {
            would = would || (pin.is_of_this_thread() && std::ranges::any_of(pin.locks, blocks) &&
                              pin.encloses_caller());
        });
        return would;
    }

  private:
    mutable std::mutex mutex_;
    IntrusiveList<Pin> pins_;
};

}  // namespace kunci::detail::threads
