#pragma once

#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <mutex>
#include <utility>

namespace kunci::driver {

/// A `protocol::Tenure` behind its mutex, with what may be read without that mutex. The mutex is held while
/// the tenure computes, never during I/O. Thread-safe.
class SharedTenure {
  public:
    /// Holds the mutex, and gives access to the tenure. Its destructor calls `publish`.
    class Locked {
      public:
        explicit Locked(SharedTenure& shared) : shared_{shared}, lock_{shared.mutex_} {}
        Locked(const Locked&) = delete;
        Locked& operator=(const Locked&) = delete;
        ~Locked() { publish(); }

        protocol::Tenure* operator->() const { return &shared_.tenure_; }
        /// Updates `held_until()`.
        void publish() const {
            shared_.held_until_.store(shared_.tenure_.held_until(), std::memory_order_release);
        }

      private:
        SharedTenure& shared_;
        std::lock_guard<kunci::detail::SmallMutex> lock_;
    };

    /// The arguments are those of `protocol::Tenure`.
    template <typename... Source>
    explicit SharedTenure(Source&&... source) : tenure_{std::forward<Source>(source)...} {}

    [[nodiscard]] Locked lock() { return Locked{*this}; }

    /// See `protocol::Tenure::held_until`.
    [[nodiscard]] TimePoint held_until() const { return held_until_.load(std::memory_order_acquire); }
    [[nodiscard]] const protocol::Grant& grant() const { return tenure_.grant(); }

    /// For a forked child, where a thread that does not exist may hold the mutex. Makes `held_until()` say
    /// that the tenure is over. Returns false if it said so already.
    [[nodiscard]] bool end_in_child() {
        return held_until_.exchange((TimePoint::min)()) != (TimePoint::min)();
    }

    /// Whether the tenure is released, and no thread works on it.
    [[nodiscard]] bool is_done() const { return is_done_.load(std::memory_order_acquire); }
    void mark_done() { is_done_.store(true, std::memory_order_release); }

  private:
    // This order gives the smallest object. There is one for each held lock.
    [[no_unique_address]] protocol::Tenure tenure_;
    std::atomic<bool> is_done_{false};
    std::atomic<TimePoint> held_until_{tenure_.held_until()};
    kunci::detail::SmallMutex mutex_;
};

}  // namespace kunci::driver
