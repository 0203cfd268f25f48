#pragma once

#include <kunci/engine/protocol/acquire/gaps/own_gaps.hpp>
#include <kunci/time.hpp>

#include <array>
#include <atomic>
#include <cstddef>
#include <functional>
#include <optional>
#include <string_view>

namespace kunci::detail::protocol {

/// Carries the clock of `OwnGaps` from a line whose last caller has got the lock to the line that forms behind that holder.
/// Two threads that take turns have a new line for each turn, and would otherwise never leave a gap. Thread-safe.
///
/// The memory is fixed. A clock that is displaced by that of another lock delays a gap. One whose holder never releases
/// costs a later line a needless gap.
class GapClocks {
  public:
    void keep(std::string_view key, const OwnGaps& gaps) noexcept {
        const std::optional<TimePoint> due_at = gaps.due_at();
        if (!due_at) return;
        const std::size_t hash = hash_of(key);
        Slot& slot = slots_[hash % slots_.size()];
        slot.due_at = *due_at;
        if (slot.hash.exchange(hash) == unused) ++used_;
    }

    /// Returns the gaps for a new line: with the clock that was kept, once. Costs one atomic load if nothing is kept for any lock.
    [[nodiscard]] OwnGaps take(std::string_view key) noexcept {
        if (used_ == 0) return OwnGaps{};
        std::size_t hash = hash_of(key);
        Slot& slot = slots_[hash % slots_.size()];
        if (!slot.hash.compare_exchange_strong(hash, unused)) return OwnGaps{};
        --used_;
        return OwnGaps{slot.due_at.load()};
    }

    void forget(std::string_view key) noexcept { static_cast<void>(take(key)); }

  private:
    static constexpr std::size_t unused = 0;

    // There is no mutex, because each release comes here.
    struct Slot {
        std::atomic<std::size_t> hash{unused};
        std::atomic<TimePoint> due_at{TimePoint{}};
    };

    [[nodiscard]] static std::size_t hash_of(std::string_view key) noexcept {
        const std::size_t hash = std::hash<std::string_view>{}(key);
        return hash == unused ? hash + 1 : hash;
    }

    std::atomic<std::size_t> used_{0};
    std::array<Slot, 64> slots_;
};

}  // namespace kunci::detail::protocol
