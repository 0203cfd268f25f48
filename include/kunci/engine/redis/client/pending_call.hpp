#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/os/futex.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <new>
#include <optional>
#include <utility>

namespace kunci::detail::redis {

class Pipeline;

/// One thread's lock on the client's mutex, like `std::unique_lock`. It also defers wake-ups until the mutex
/// is unlocked, because each woken thread would try to lock it at once.
class ClientLock {
  public:
    explicit ClientLock(SmallMutex& mutex) : mutex_{mutex} { lock(); }
    ClientLock(const ClientLock&) = delete;
    ClientLock& operator=(const ClientLock&) = delete;
    ~ClientLock() {
        if (is_held_) unlock();
    }

    [[nodiscard]] bool is_held() const noexcept { return is_held_; }
    void lock() noexcept {
        mutex_.lock();
        is_held_ = true;
    }
    void unlock() noexcept {
        is_held_ = false;
        mutex_.unlock();
        wake_all();
    }

    /// Wakes the thread that sleeps on `word` after the next unlock, or earlier if the list is full.
    void wake_later(const os::Futex* word) noexcept {
        if (count_ == sleepers_.size()) wake_all();
        sleepers_[count_++] = word;
    }

  private:
    void wake_all() noexcept {
        for (std::size_t i = 0; i < count_; ++i) os::wake_sleeper(sleepers_[i]);
        count_ = 0;
    }

    SmallMutex& mutex_;
    bool is_held_ = false;
    std::size_t count_ = 0;
    std::array<const os::Futex*, 64> sleepers_;  // NOLINT: only the first count_ entries are read
};

/// Sets a flag for the lifetime of this object.
class ScopedFlag {
  public:
    explicit ScopedFlag(bool& flag) : flag_{flag} { flag_ = true; }
    ScopedFlag(const ScopedFlag&) = delete;
    ScopedFlag& operator=(const ScopedFlag&) = delete;
    ~ScopedFlag() { flag_ = false; }

  private:
    bool& flag_;
};

/// Takes a role that one thread performs for all callers: writing, reading or connecting. For the lifetime of
/// this object, the role's flag is set and the mutex is unlocked. The flag changes only under the mutex.
class ScopedRole {
  public:
    ScopedRole(bool& role, ClientLock& lock) : flag_{role}, lock_{lock} { lock_.unlock(); }
    ScopedRole(const ScopedRole&) = delete;
    ScopedRole& operator=(const ScopedRole&) = delete;
    ~ScopedRole() { lock_.lock(); }

  private:
    ScopedFlag flag_;
    ClientLock& lock_;
};

/// The state of one call: its command, its limit and its outcome. It waits in the `Queue`, then for its
/// reply in a `Pipeline`. It is "settled" once the call has ended. Guarded by the client's mutex.
class PendingCall {
  public:
    /// REQUIRES: the command, the recall and the limit's stop token outlive this object.
    PendingCall(const Command& command, const Recall* recall, const Limit& limit, const void* owner = nullptr)
        : command_{command}, recall_{recall}, limit_{limit}, owner_{owner} {}
    PendingCall(const PendingCall&) = delete;
    PendingCall& operator=(const PendingCall&) = delete;

    [[nodiscard]] const Command& command() const noexcept { return command_; }
    [[nodiscard]] const Recall* recall() const noexcept { return recall_; }
    [[nodiscard]] const Limit& limit() const noexcept { return limit_; }
    /// Identifies the `Multiplexer` whose calls may be given up together. Null for a blocking call.
    [[nodiscard]] const void* owner() const noexcept { return owner_; }

    /// The pipeline that has taken the command, or null while the command is queued.
    [[nodiscard]] Pipeline* pipeline() const noexcept { return pipeline_; }
    void enter(Pipeline& pipeline, std::uint64_t number, Deadline reply_deadline) noexcept {
        pipeline_ = &pipeline;
        number_ = number;
        reply_deadline_ = reply_deadline;
    }
    /// The command's sequence number in its pipeline.
    [[nodiscard]] std::uint64_t number() const noexcept { return number_; }
    /// Detaches the call from its pipeline.
    void leave_pipeline() noexcept {
        pipeline_ = nullptr;
        clear_reply_deadline();
    }
    /// Called when the link is known to be alive.
    void clear_reply_deadline() noexcept { reply_deadline_ = Deadline::max(); }

    /// Whether the call was queued when the last attempt to connect started. A later call gets another
    /// attempt, because the server may be back by then.
    bool awaits_attempt = false;
    /// Whether ASKING must go directly before the command. It counts for the next command of a session only.
    bool is_asking = false;
    /// Whether `extend()` has moved the limit. The command must then not be sent anew.
    bool is_extended = false;

    /// The deadline for the reply on a link that may be dead. It comes before the limit if that leaves time
    /// to retry on a new link. `Deadline::max()` on any other link.
    [[nodiscard]] Deadline reply_deadline() const noexcept { return reply_deadline_; }
    [[nodiscard]] bool is_late(TimePoint now) const noexcept {
        return now >= reply_deadline_ || limit_.has_passed(now);
    }

    /// Whether the call is found late so long after its time that its thread cannot have been running.
    [[nodiscard]] bool has_overslept(TimePoint now) const noexcept {
        constexpr Duration long_after = std::chrono::milliseconds{20};
        return !is_extended && !limit_.is_stopped() &&
               saturating_until(std::min(reply_deadline_, limit_.deadline()), now) >= long_after;
    }
    /// Keeps the call from being late before `end`. Only the thread that waits for the call may use this.
    void extend(Deadline end) noexcept {
        reply_deadline_ = std::max(reply_deadline_, end);
        if (limit_.deadline() >= end) return;
        limit_ = {end, limit_.stop()};
        is_extended = true;
    }

    /// Wakes the waiting thread so that it checks for work. Returns false if the thread is not sleeping: it
    /// will check by itself then.
    virtual bool notify(ClientLock& lock) noexcept = 0;

    /// See `Outcome` for `origin` and `grace`.
    void settle(Reply&& reply, std::uint64_t origin, Duration grace, ClientLock& lock) noexcept {
        outcome_.emplace(std::move(reply), origin, grace);
        on_settled(lock);
    }
    void settle(const Fault& fault, ClientLock& lock) noexcept {
        try {
            outcome_.emplace(fault);
        } catch (const std::bad_alloc&) {
            outcome_.reset();
        }
        on_settled(lock);
    }

    /// Stores a reply that counts only once replicas have the command. `confirm()` or a fault settles the call.
    void hold(Reply&& reply, std::uint64_t origin, Duration grace) noexcept {
        outcome_.emplace(std::move(reply), origin, grace);
        clear_reply_deadline();
    }
    /// REQUIRES: the call is not settled.
    [[nodiscard]] bool is_held() const noexcept { return outcome_.has_value(); }
    void confirm(ClientLock& lock) noexcept { on_settled(lock); }

    void settle_without_memory(ClientLock& lock) noexcept { on_settled(lock); }

  protected:
    ~PendingCall() = default;

    /// Empty if there was no memory to store the outcome.
    [[nodiscard]] std::optional<Outcome>& outcome() noexcept { return outcome_; }

  private:
    /// Notifies the waiting thread. From then on, only that thread may touch the call.
    virtual void on_settled(ClientLock& lock) noexcept = 0;

    const Command& command_;
    const Recall* recall_;
    Limit limit_;
    const void* owner_;
    Deadline reply_deadline_ = Deadline::max();
    Pipeline* pipeline_ = nullptr;
    std::uint64_t number_ = 0;
    std::optional<Outcome> outcome_;
};

}  // namespace kunci::detail::redis
