#pragma once

#include <kunci/engine/redis/client/pending_call.hpp>

#include <cstddef>
#include <vector>

namespace kunci::detail::redis {

/// The slots whose commands have not been sent yet. Urgent commands come first, and each group is in FIFO
/// order. Guarded by the client's mutex.
class Queue {
  public:
    [[nodiscard]] bool is_empty() const noexcept { return slots_.empty(); }
    /// Notifies the first sleeping thread in the queue, so that it sends the commands.
    void notify_sender(ClientLock& lock) const noexcept {
        for (Slot* each : slots_) {
            if (each->notify(lock)) return;
        }
    }

    void add(Slot& slot) {
        slot.awaits_attempt = false;
        if (slot.command().is_urgent()) {
            slots_.insert(slots_.begin() + urgent_, &slot);
        } else {
            slots_.push_back(&slot);
        }
        if (slot.command().is_urgent()) ++urgent_;
    }
    /// Does nothing if the slot is not in the queue.
    void remove(const Slot& slot) noexcept {
        take_out([&](const Slot& each) { return &each == &slot; });
    }

    /// Calls `wanted` for each slot in order, and removes those for which it returns true.
    /// REQUIRES: `wanted` does not throw and adds no slot.
    template <typename Wanted>
    void take_out(Wanted wanted) {
        std::ptrdiff_t urgent = 0;
        std::erase_if(slots_, [&](Slot* each) {
            // Read first: `wanted` may settle the slot, and its thread may then destroy it.
            const bool is_urgent = each->command().is_urgent();
            const bool out = wanted(*each);
            if (is_urgent && !out) ++urgent;
            return out;
        });
        urgent_ = urgent;
    }

    /// Marks all queued slots as waiting for the attempt to connect that starts now.
    void note_attempt() noexcept {
        for (Slot* each : slots_) each->awaits_attempt = true;
    }

    /// Passes each slot to `take` in order, and empties the queue.
    /// REQUIRES: `take` does not throw and adds no slot.
    template <typename Take>
    void empty_into(Take take) {
        for (Slot* each : slots_) take(*each);
        slots_.clear();
        urgent_ = 0;
    }

  private:
    std::vector<Slot*> slots_;
    std::ptrdiff_t urgent_ = 0;  // the number of urgent slots at the front
};

}  // namespace kunci::detail::redis
