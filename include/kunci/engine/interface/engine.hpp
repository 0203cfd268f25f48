#pragma once

#include <kunci/clock.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/intrusive_list.hpp>
#include <kunci/detail/loss_line.hpp>
#include <kunci/detail/os/call_stack.hpp>
#include <kunci/detail/this_thread.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <exception>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace kunci::detail {

// The interface between the public classes and the engine. A file that uses locks calls through these two
// abstract classes, so it compiles no engine code.
//
// On failure, a function sets `*error` and returns an empty value or false. If `error` is null, it throws.

/// What the locks of one guard share while they are abandoned, one after the other.
struct GuardEnd {
    bool is_used = true;      ///< If not, `hold_at_least` is ignored.
    bool has_failed = false;  ///< A release has failed, so the later ones are left to the background.
};

/// What the releases of several locks add up to.
struct Releases {
    std::size_t ours = 0;          ///< So many were held until now.
    std::error_code error;         ///< The first failure.
    std::exception_ptr exception;  ///< The same, to be thrown.
};

class Pin;

/// The implementation interface of `LockGuard`. See that class for the functions. Thread-safe.
class HeldLock {
  public:
    HeldLock() = default;
    HeldLock(const HeldLock&) = delete;
    HeldLock& operator=(const HeldLock&) = delete;

    [[nodiscard]] virtual Duration remaining() = 0;
    [[nodiscard]] virtual TimePoint valid_until() const = 0;
    [[nodiscard]] virtual std::stop_token stop_token() = 0;
    [[nodiscard]] virtual FencingToken fencing_token() const = 0;
    [[nodiscard]] virtual LockToken token() = 0;
    /// Whether the lease ended before the holder ended it, or a release has found the key gone.
    [[nodiscard]] virtual bool was_lost() = 0;
    /// Says what is known of the cause. REQUIRES: `was_lost()`.
    [[nodiscard]] virtual LeaseLost explain_loss() = 0;
    /// A release by the holder sets `LossLine::never`, because its result tells.
    virtual void set_loss_line(LossLine when) noexcept = 0;

    [[nodiscard]] virtual bool release(std::error_code* error) = 0;
    /// Releases `locks`, which are of the same guard as this one, from the last to the first. With an `end`, it may
    /// leave some to `abandon`, which must follow for all. `time_per_key`: see `KeyWalk`.
    [[nodiscard]] virtual Releases release_all(std::span<const std::shared_ptr<HeldLock>> locks,
                                               const GuardEnd* end, Duration time_per_key) = 0;
    /// Releases the lock. A failed release is retried in the background. No code of this tenure runs
    /// afterwards.
    virtual void abandon(GuardEnd& end) noexcept = 0;
    /// Makes a loss stop `source`. REQUIRES: `stop_token` was not called, and `source` has no callback yet.
    virtual void stop_at_loss(const std::stop_source& source) = 0;

    /// Whether only the release of this lock could let an acquire of `key` with `options` succeed. `key` has the prefix.
    [[nodiscard]] virtual bool blocks_for_ever(std::string_view /*key*/, const LockOptions& /*options*/) {
        return false;
    }
    /// Both are for `Pin`, and tell this lock's client.
    virtual void add_pin(Pin& /*pin*/) {}
    virtual void remove_pin(Pin& /*pin*/) noexcept {}

  protected:
    ~HeldLock() = default;
};

/// Says that some locks of one client are released only when the function that has this object returns. If a call inside
/// that function waits for one of them without a limit, it fails with `Errc::would_deadlock`.
class Pin : public ListLink {
  public:
    /// REQUIRES: `pinned` is not empty, and outlives this.
    explicit Pin(std::span<const std::shared_ptr<HeldLock>> pinned) : locks{pinned} {
        KUNCI_ASSERT(!locks.empty() && locks.front() != nullptr);
        locks.front()->add_pin(*this);
    }
    ~Pin() { locks.front()->remove_pin(*this); }

    [[nodiscard]] bool is_of_this_thread() const { return thread_ == this_thread(); }
    /// This is slow. But the thread may have switched to another fiber, while the one with this object goes on elsewhere.
    [[nodiscard]] bool encloses_caller() const { return os::is_in_call_stack(frame_); }

    const std::span<const std::shared_ptr<HeldLock>> locks;

  private:
    const ThreadId thread_ = this_thread();
    // Not `this`, which AddressSanitizer may have put on the heap.
    const void* const frame_ = __builtin_frame_address(0);
};

class KeyWalk;

/// What an acquire does if the lock is already held.
enum class IfHeld { fail, return_empty };

/// The implementation interface of `LockOperations`. See that class for the functions. Thread-safe.
class Engine {
  public:
    Engine() = default;
    Engine(const Engine&) = delete;
    Engine& operator=(const Engine&) = delete;

    [[nodiscard]] virtual std::shared_ptr<HeldLock> lock(std::string_view key, const LockOptions& options,
                                                         IfHeld if_held, std::error_code* error) = 0;
    /// Like `lock`, but waits only for servers that fail or are silent, and not for a holder. Throws each failure. A wait
    /// lasts for at least a few of the round trips that the client has seen, so that a far server can answer.
    [[nodiscard]] virtual std::shared_ptr<HeldLock> lock_if_free(std::string_view key,
                                                                 const LockOptions& options,
                                                                 IfHeld if_held) = 0;
    /// Tries `walk.batch()`, if it can, and appends all grants. Returns their number before the first failure.
    [[nodiscard]] virtual std::size_t try_batch(const KeyWalk& /*walk*/, const LockOptions& /*options*/,
                                                std::vector<std::shared_ptr<HeldLock>>& /*grants*/) {
        return 0;
    }
    [[nodiscard]] virtual std::optional<LockToken> acquire(std::string_view key, const LockOptions& options,
                                                           IfHeld if_held, std::error_code* error) = 0;
    [[nodiscard]] virtual bool release(LockToken& token, std::error_code* error) = 0;
    [[nodiscard]] virtual bool release(const LockToken& token, std::error_code* error) = 0;
    [[nodiscard]] virtual bool refresh(LockToken& token, TimeSpan ttl, std::error_code* error) = 0;
    [[nodiscard]] virtual bool refresh(const LockToken& token, TimeSpan ttl, std::error_code* error) = 0;
    /// A stop request on `stop` makes the read fail at once.
    [[nodiscard]] virtual std::optional<LockHolders> holders(std::string_view key,
                                                             const std::stop_token& stop,
                                                             std::error_code* error) = 0;
    /// Returns a text that stays the same for as long as one holder keeps the lock. It is empty if no holder is found.
    /// Returns nothing if the holders cannot be read, or after a stop request on `stop`.
    [[nodiscard]] virtual std::optional<std::string> digest_of_holder(std::string_view key,
                                                                      const std::stop_token& stop) = 0;

    /// Makes the next wait for `key` start at the front of its queue. For a caller that has not used its turn.
    virtual void give_first_position(std::string_view key) = 0;

    /// Tells the observer and the caller that the calling thread would wait for its own lock.
    virtual void report_deadlock(const LockKey& key, std::error_code* error) = 0;

    virtual void validate(std::string_view key, const LockOptions& options) const = 0;
    [[nodiscard]] virtual std::string_view key_prefix() const = 0;
    [[nodiscard]] virtual Duration operation_timeout() const = 0;
    /// See `end_of_wait`.
    [[nodiscard]] virtual TimePoint put_off_until() const { return TimePoint::min(); }
    [[nodiscard]] virtual Clock& clock() const = 0;
    virtual void await_callbacks() = 0;

  protected:
    ~Engine() = default;
};

}  // namespace kunci::detail
