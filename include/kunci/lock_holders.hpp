#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace kunci {

/// One holder of a lock, without its token. Value type; not thread-safe.
struct LockHolder {
    /// Its `LockOptions::label`, or else its `ClientOptions::label`: for a guard, by default such as "web-3:4711".
    /// Empty if it has none.
    std::string label = {};
    /// How long it keeps the lock without a refresh, `LockOptions::lock_delay` included. It is
    /// `std::chrono::milliseconds::max()` if the key never expires.
    std::chrono::milliseconds time_left = {};

    /// Compares all members.
    friend bool operator==(const LockHolder&, const LockHolder&) = default;
};

/// Who holds a lock: the result of `LockOperations::holders()`. It may be out of date when it arrives, so use it
/// only for display. Value type; not thread-safe.
struct LockHolders {
    /// The most holders in `list`, and the most waiters that are checked for being overdue.
    static constexpr std::size_t most_listed = 100;

    /// Whether an ordinary lock would find the key taken. That needs no holder: a permit may be `reserved` or
    /// `kept`, or the key may have a foreign value. A `Redlock` is locked unless a quorum says that it is free.
    bool locked = false;
    /// Whether it is taken by readers, or as a semaphore.
    bool shared = false;
    /// The limit in force: 1 for an ordinary lock, and the lowest for a semaphore. Empty if the lock is free, or if
    /// no reader has a limit.
    std::optional<std::int64_t> limit = std::nullopt;

    /// The number of holders. If more than `most_listed` permits are taken, it may include some that are reserved or
    /// kept, and on a `Redlock` some holders that lack a quorum.
    std::size_t count = 0;
    /// The holders, by their time left: the shortest first. It has at most `most_listed` of them.
    std::vector<LockHolder> list = {};
    /// The number of permits that are reserved for a waiter whose turn has come.
    std::size_t reserved = 0;
    /// The number of permits that were released, and stay taken for the rest of `LockOptions::hold_at_least`.
    std::size_t kept = 0;

    /// The number of waiters in the lock's queue. A waiter that only polls is not there, and neither is one that
    /// waits in its client's line behind another. Empty if the queue cannot be read: the user lacks the rights, or
    /// the slot is being moved.
    std::optional<std::size_t> waiters = std::nullopt;

    /// Compares all members.
    friend bool operator==(const LockHolders&, const LockHolders&) = default;
};

}  // namespace kunci
