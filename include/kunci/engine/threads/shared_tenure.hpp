#pragma once

#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/engine/threads/lock_client.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <mutex>
#include <optional>
#include <utility>

namespace kunci::detail::threads {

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
        protocol::Tenure& operator*() const { return shared_.tenure_; }
        /// Updates `held_until()`.
        void publish() const {
            shared_.held_until_.store(shared_.tenure_.held_until(), std::memory_order_release);
        }

      private:
        SharedTenure& shared_;
        std::lock_guard<SmallMutex> lock_;
    };

    explicit SharedTenure(protocol::Lease&& lease) : tenure_{std::move(lease)} {}
    explicit SharedTenure(std::pair<protocol::Grant, protocol::CompactLease>&& lease)
        : tenure_{std::move(lease)} {}

    [[nodiscard]] Locked lock() { return Locked{*this}; }

    /// See `protocol::Tenure::held_until`.
    [[nodiscard]] TimePoint held_until() const { return held_until_.load(std::memory_order_acquire); }
    [[nodiscard]] const protocol::Grant& grant() const { return tenure_.grant(); }

    /// Releases the lease on the calling thread, within `time`.
    /// REQUIRES: the tenure has ended, and no other thread is in this function.
    [[nodiscard]] protocol::Result release(LockClient& client, Duration time) {
        const TimePoint now = client.clock().now();
        const Deadline deadline = saturating_add(now, time);
        Releasing releasing{*this};
        const auto begin = [&]() -> protocol::Lease& {
            protocol::Lease& lease = releasing.lease.emplace(lock()->begin_release());
            lease.release(now, deadline, false);
            return lease;
        };
        if (!lock()->begin_plain_release(now)) return client.run_release(begin());
        protocol::Result result = client.run_plain_release(
            {grant().name.key(), grant().name.token(), now, deadline, grant().hand_off}, begin);
        releasing.has_released = result.was_ours;
        return result;
    }

    /// For a forked child, where a thread that does not exist may hold the mutex. Makes `held_until()` say
    /// that the tenure is over. Returns false if it said so already.
    [[nodiscard]] bool end_in_child() {
        return held_until_.exchange((TimePoint::min)()) != (TimePoint::min)();
    }

    /// Whether the tenure is released, and no thread works on it.
    [[nodiscard]] bool is_done() const { return is_done_.load(std::memory_order_acquire); }
    void mark_done() { is_done_.store(true, std::memory_order_release); }

  private:
    /// Tells the tenure how its release has ended, also after an exception.
    struct Releasing {
        explicit Releasing(SharedTenure& t) : tenure{t} {}
        Releasing(const Releasing&) = delete;
        Releasing& operator=(const Releasing&) = delete;
        ~Releasing() {
            if (lease) {
                tenure.lock()->end_release(*std::move(lease));
            } else {
                tenure.lock()->end_plain_release(has_released);
            }
        }

        SharedTenure& tenure;
        std::optional<protocol::Lease> lease;  // borrowed from the tenure
        bool has_released = false;
    };

    // This order gives the smallest object. There is one for each held lock.
    [[no_unique_address]] protocol::Tenure tenure_;
    std::atomic<bool> is_done_{false};
    std::atomic<TimePoint> held_until_{tenure_.held_until()};
    SmallMutex mutex_;
};

}  // namespace kunci::detail::threads
