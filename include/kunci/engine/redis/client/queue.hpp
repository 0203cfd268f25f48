#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/connect/command_kind.hpp>

#include <algorithm>
#include <cstddef>
#include <new>
#include <vector>

namespace kunci::detail::redis {

/// The calls whose commands have not been sent yet. Urgent commands come first, and each group is in FIFO
/// order. Guarded by the client's mutex.
class Queue {
  public:
    [[nodiscard]] bool is_empty() const noexcept { return calls_.empty(); }
    /// False if the queue is empty.
    [[nodiscard]] bool has_only_releases() const noexcept {
        return !is_empty() && std::ranges::all_of(calls_, is_release, &PendingCall::command);
    }
    /// Notifies the first sleeping thread in the queue, so that it sends the commands.
    void notify_sender(ClientLock& lock) const noexcept {
        for (PendingCall* each : calls_) {
            if (each->notify(lock)) return;
        }
    }

    void add(PendingCall& call) {
        call.awaits_attempt = false;
        if (!call.command().is_urgent()) return calls_.push_back(&call);
        calls_.insert(calls_.begin() + urgent_, &call);
        ++urgent_;
    }
    /// Like `add()`, but settles the call if there is no memory.
    void add_or_settle(PendingCall& call, ClientLock& lock) noexcept {
        try {
            add(call);
        } catch (const std::bad_alloc&) {
            call.settle_without_memory(lock);
        }
    }
    /// Does nothing if the call is not in the queue.
    void remove(const PendingCall& call) noexcept {
        take_out([&](const PendingCall& each) { return &each == &call; });
    }

    /// Calls `wanted` for each call in order, and removes those for which it returns true.
    /// REQUIRES: `wanted` does not throw and adds no call.
    template <typename Wanted>
    void take_out(Wanted wanted) {
        [[maybe_unused]] const std::size_t count = calls_.size();
        std::ptrdiff_t urgent = 0;
        std::erase_if(calls_, [&](PendingCall* each) {
            // Read first: `wanted` may settle the call, and its thread may then destroy it.
            const bool is_urgent = each->command().is_urgent();
            const bool out = wanted(*each);
            KUNCI_ASSERT(calls_.size() == count);
            if (is_urgent && !out) ++urgent;
            return out;
        });
        urgent_ = urgent;
    }

    /// Removes and settles each call for which `fault_of` returns a fault, and not null.
    template <typename FaultOf>
    void fail(ClientLock& lock, FaultOf fault_of) {
        take_out([&](PendingCall& each) {
            const Fault* fault = fault_of(each);
            if (fault != nullptr) each.settle(*fault, lock);
            return fault != nullptr;
        });
    }

    /// Marks all queued calls as waiting for the attempt to connect that starts now.
    void note_attempt() noexcept {
        for (PendingCall* each : calls_) each->awaits_attempt = true;
    }

    /// Passes each call to `take` in order, and empties the queue.
    /// REQUIRES: `take` does not throw and adds no call.
    template <typename Take>
    void empty_into(Take take) {
        [[maybe_unused]] const std::size_t count = calls_.size();
        for (PendingCall* each : calls_) {
            take(*each);
            KUNCI_ASSERT(calls_.size() == count);
        }
        calls_.clear();
        urgent_ = 0;
    }

  private:
    std::vector<PendingCall*> calls_;
    std::ptrdiff_t urgent_ = 0;  // the number of urgent calls at the front
};

}  // namespace kunci::detail::redis
