#pragma once

#include <kunci/clock.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <optional>
#include <stop_token>
#include <string_view>
#include <system_error>

namespace kunci::detail {

// The seam between what an application names and the engine. A file that uses locks calls through these two classes, so it compiles
// nothing of the engine.
//
// A failure is written to `error`, and the result is then empty or false. If `error` is null, the failure is thrown.

/// What stands behind a `LockGuard`, which documents the functions. Thread-safe.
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

    [[nodiscard]] virtual bool release(std::error_code* error) = 0;
    /// Releases, and leaves to the background what fails. Nothing of this tenure runs afterwards.
    virtual void abandon() noexcept = 0;
    /// Abandons a lock that was never used, without its `hold_at_least`.
    virtual void withdraw() noexcept = 0;

  protected:
    ~HeldLock() = default;
};

/// What an acquire does if somebody else holds the lock.
enum class IfHeld { fail, return_empty };

/// What stands behind `LockOperations`, which documents the functions. Thread-safe.
class Engine {
  public:
    Engine() = default;
    Engine(const Engine&) = delete;
    Engine& operator=(const Engine&) = delete;

    [[nodiscard]] virtual std::shared_ptr<HeldLock> lock(std::string_view key, const LockOptions& options,
                                                         IfHeld if_held, std::error_code* error) = 0;
    [[nodiscard]] virtual std::optional<LockToken> acquire(std::string_view key, const LockOptions& options,
                                                           IfHeld if_held, std::error_code* error) = 0;
    [[nodiscard]] virtual bool release(LockToken& token, std::error_code* error) = 0;
    [[nodiscard]] virtual bool release(const LockToken& token, std::error_code* error) = 0;
    [[nodiscard]] virtual bool refresh(LockToken& token, TimeSpan ttl, std::error_code* error) = 0;
    [[nodiscard]] virtual bool refresh(const LockToken& token, TimeSpan ttl, std::error_code* error) = 0;

    virtual void validate(std::string_view key, const LockOptions& options) const = 0;
    [[nodiscard]] virtual std::string_view key_prefix() const = 0;
    [[nodiscard]] virtual const Clock& clock() const = 0;
    virtual void await_callbacks() = 0;

  protected:
    ~Engine() = default;
};

}  // namespace kunci::detail
