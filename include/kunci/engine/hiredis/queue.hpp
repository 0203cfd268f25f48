#pragma once

#include <kunci/engine/hiredis/slot.hpp>

#include <cstddef>
#include <vector>

namespace kunci::hiredis_detail {

/// The slots whose commands are yet to be sent: urgent ones first, and each kind in the order in which they came.
/// Guarded by the mutex of its client.
class Queue {
  public:
    [[nodiscard]] bool is_empty() const noexcept { return slots_.empty(); }
    /// Calls the first of those who sleep, to see to it that the commands are sent.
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
    /// Does nothing if it is not there.
    void remove(const Slot& slot) noexcept {
        take_out([&](const Slot& each) { return &each == &slot; });
    }

    /// Takes out those for which `wanted` returns true. It is called with all, in order; it does not throw, nor add any.
    template <typename Wanted>
    void take_out(Wanted wanted) {
        std::ptrdiff_t urgent = 0;
        std::erase_if(slots_, [&](Slot* each) {
            const bool is_urgent = each->command().is_urgent();  // before it is settled, and gone
            const bool out = wanted(*each);
            if (is_urgent && !out) ++urgent;
            return out;
        });
        urgent_ = urgent;
    }

    /// An attempt to connect begins, for all that are there now.
    void note_attempt() noexcept {
        for (Slot* each : slots_) each->awaits_attempt = true;
    }

    /// Hands out all of them, in order. `take` does not throw, nor add any.
    template <typename Take>
    void empty_into(Take take) {
        for (Slot* each : slots_) take(*each);
        slots_.clear();
        urgent_ = 0;
    }

  private:
    std::vector<Slot*> slots_;
    std::ptrdiff_t urgent_ = 0;  // so many of the first ones are
};

}  // namespace kunci::hiredis_detail
