#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/hiredis/futex.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/time.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <new>
#include <optional>
#include <utility>

namespace kunci::hiredis_detail {

class Channel;

/// The mutex of a client as one thread has it, and whom to wake once it is free: each would want it at once.
class ClientLock {
  public:
    explicit ClientLock(detail::SmallMutex& mutex) : mutex_{mutex} { lock(); }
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

    /// Wakes the sleeper on that word as soon as the mutex is free.
    void wake_later(const Futex* word) noexcept {
        if (count_ == sleepers_.size()) wake_all();
        sleepers_[count_++] = word;
    }

  private:
    void wake_all() noexcept {
        for (std::size_t i = 0; i < count_; ++i) wake_sleeper(sleepers_[i]);
        count_ = 0;
    }

    detail::SmallMutex& mutex_;
    bool is_held_ = false;
    std::size_t count_ = 0;
    std::array<const Futex*, 64> sleepers_;  // NOLINT: the first count_ are set
};

/// A flag that is set while this lives.
class ScopedFlag {
  public:
    explicit ScopedFlag(bool& flag) : flag_{flag} { flag_ = true; }
    ScopedFlag(const ScopedFlag&) = delete;
    ScopedFlag& operator=(const ScopedFlag&) = delete;
    ~ScopedFlag() { flag_ = false; }

  private:
    bool& flag_;
};

/// A part that one thread plays for all, such as sending: while it does, it is marked as taken, and the mutex is free.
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

/// One call: its command, until when somebody waits for it, and what became of it. Everything needs the client's mutex.
class Slot {
  public:
    /// What they refer to outlives this.
    Slot(const Command& command, const Recall* recall, const Limit& limit, const void* owner = nullptr)
        : command_{command}, recall_{recall}, limit_{limit}, owner_{owner} {}
    Slot(const Slot&) = delete;
    Slot& operator=(const Slot&) = delete;

    [[nodiscard]] const Command& command() const noexcept { return command_; }
    [[nodiscard]] const Recall* recall() const noexcept { return recall_; }
    [[nodiscard]] const Limit& limit() const noexcept { return limit_; }
    /// What the calls have in common that may be given up together; else null.
    [[nodiscard]] const void* owner() const noexcept { return owner_; }

    /// On which its command was sent; null if it waits for that.
    [[nodiscard]] Channel* channel() const noexcept { return channel_; }
    void enter(Channel& channel, std::uint64_t number, Deadline reply_deadline) noexcept {
        channel_ = &channel;
        number_ = number;
        reply_deadline_ = reply_deadline;
    }
    /// Its place there.
    [[nodiscard]] std::uint64_t number() const noexcept { return number_; }
    /// It has no place there any more.
    void leave_channel() noexcept {
        channel_ = nullptr;
        clear_reply_deadline();
    }
    /// The link is alive.
    void clear_reply_deadline() noexcept { reply_deadline_ = (Deadline::max)(); }

    /// It was there when the last attempt to connect began. Who came later is owed another one: the server may be back since.
    bool awaits_attempt = false;

    /// How long to wait for the reply. If that is less than the limit, the link may be dead, and time must be left for
    /// another one.
    [[nodiscard]] Deadline reply_deadline() const noexcept { return reply_deadline_; }
    [[nodiscard]] bool is_late(TimePoint now) const noexcept {
        return now >= reply_deadline_ || limit_.has_passed(now);
    }

    /// Lets the thread that waits for it look what there is to do. Returns false if it does not sleep: then it will look by
    /// itself.
    virtual bool notify(ClientLock& lock) noexcept = 0;

    void settle(Reply&& reply, std::uint64_t origin, ClientLock& lock) noexcept {
        outcome_.emplace(std::move(reply), origin);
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
    void settle_without_memory(ClientLock& lock) noexcept { on_settled(lock); }

  protected:
    ~Slot() = default;

    /// Empty if there was no memory for it.
    [[nodiscard]] std::optional<Outcome>& outcome() noexcept { return outcome_; }

  private:
    /// Nobody touches the slot after that but who waits for it.
    virtual void on_settled(ClientLock& lock) noexcept = 0;

    const Command& command_;
    const Recall* recall_;
    Limit limit_;
    const void* owner_;
    Deadline reply_deadline_ = (Deadline::max)();
    Channel* channel_ = nullptr;
    std::uint64_t number_ = 0;
    std::optional<Outcome> outcome_;
};

}  // namespace kunci::hiredis_detail
