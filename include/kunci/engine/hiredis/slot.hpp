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
class Hold {
  public:
    explicit Hold(detail::SmallMutex& mutex) : mutex_{mutex} { regain(); }
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;
    ~Hold() {
        if (is_held_) release();
    }

    [[nodiscard]] bool is_held() const noexcept { return is_held_; }
    void regain() noexcept {
        mutex_.lock();
        is_held_ = true;
    }
    void release() noexcept {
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
class Taken {
  public:
    explicit Taken(bool& flag) : flag_{flag} { flag_ = true; }
    Taken(const Taken&) = delete;
    Taken& operator=(const Taken&) = delete;
    ~Taken() { flag_ = false; }

  private:
    bool& flag_;
};

/// A part that one thread plays for all, such as sending: while it does, it is marked as taken, and the mutex is free.
class Part {
  public:
    Part(bool& part, Hold& hold) : taken_{part}, hold_{hold} { hold_.release(); }
    Part(const Part&) = delete;
    Part& operator=(const Part&) = delete;
    ~Part() { hold_.regain(); }

  private:
    Taken taken_;
    Hold& hold_;
};

/// One call: its command, until when somebody waits for it, and what became of it. Everything needs the client's mutex.
class Slot {
  public:
    /// What they refer to outlives this.
    Slot(const Command& command, const Recall* recall, const Limit& limit, const void* party = nullptr)
        : command_{command}, recall_{recall}, limit_{limit}, party_{party} {}
    Slot(const Slot&) = delete;
    Slot& operator=(const Slot&) = delete;

    [[nodiscard]] const Command& command() const noexcept { return command_; }
    [[nodiscard]] const Recall* recall() const noexcept { return recall_; }
    [[nodiscard]] const Limit& limit() const noexcept { return limit_; }
    /// What the calls have in common that may be given up together; else null.
    [[nodiscard]] const void* party() const noexcept { return party_; }

    /// On which its command was sent; null if it waits for that.
    [[nodiscard]] Channel* channel() const noexcept { return channel_; }
    void enter(Channel& channel, std::uint64_t number, Deadline patience) noexcept {
        channel_ = &channel;
        number_ = number;
        patience_ = patience;
    }
    /// Its place there.
    [[nodiscard]] std::uint64_t number() const noexcept { return number_; }
    /// It has no place there any more.
    void leave_channel() noexcept {
        channel_ = nullptr;
        trust_link();
    }
    /// The link is alive.
    void trust_link() noexcept { patience_ = (Deadline::max)(); }

    /// It was there when the last attempt to connect began. Who came later is owed another one: the server may be back since.
    bool awaits_attempt = false;

    /// How long to wait for the reply. If that is less than the limit, the link may be dead, and time must be left for
    /// another one.
    [[nodiscard]] Deadline patience() const noexcept { return patience_; }
    [[nodiscard]] bool is_late(TimePoint now) const noexcept {
        return now >= patience_ || limit_.has_passed(now);
    }

    /// Lets the thread that waits for it look what there is to do. Returns false if it does not sleep: then it will look by
    /// itself.
    virtual bool call(Hold& hold) noexcept = 0;

    void settle(Reply&& reply, std::uint64_t origin, Hold& hold) noexcept {
        outcome_.emplace(std::move(reply), origin);
        on_settled(hold);
    }
    void settle(const Fault& fault, Hold& hold) noexcept {
        try {
            outcome_.emplace(fault);
        } catch (const std::bad_alloc&) {
            outcome_.reset();
        }
        on_settled(hold);
    }
    void settle_without_memory(Hold& hold) noexcept { on_settled(hold); }

  protected:
    ~Slot() = default;

    /// Empty if there was no memory for it.
    [[nodiscard]] std::optional<Outcome>& outcome() noexcept { return outcome_; }

  private:
    /// Nobody touches the slot after that but who waits for it.
    virtual void on_settled(Hold& hold) noexcept = 0;

    const Command& command_;
    const Recall* recall_;
    Limit limit_;
    const void* party_;
    Deadline patience_ = (Deadline::max)();
    Channel* channel_ = nullptr;
    std::uint64_t number_ = 0;
    std::optional<Outcome> outcome_;
};

}  // namespace kunci::hiredis_detail
