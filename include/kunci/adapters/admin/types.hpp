#pragma once

#include <kunci/error.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

// What a `LockAdmin` takes and returns. All are value types, and not thread-safe.

namespace kunci {

/// What the servers have of one lock. It has no token. It may be out of date when it arrives.
struct LockStatus {
    /// What a quorum of the servers has under the lock's key.
    enum class State : std::uint8_t {
        unknown,   ///< Too few servers answer. See `errors`.
        free,      ///< Nothing.
        held,      ///< A holder, or a reservation for a waiter whose turn has come.
        released,  ///< The rest of `LockOptions::hold_at_least`, or of a break.
        foreign,   ///< Something that kunci has not written, or a shared lock whose holders cannot be read.
    };

    std::string key = {};          ///< The lock's name, without `ClientOptions::key_prefix`.
    State state = State::unknown;  ///< See `State`.
    /// The `LockHolder::label` of an exclusive holder. `holders` has those of a shared lock.
    std::string label = {};
    /// For how long the lock stays taken without a refresh. It is `max()` if the key never expires.
    std::chrono::milliseconds time_left = {};
    /// Stands for the present holders in `LockAdmin::break_lock()`. It is no secret, so it may go into a web form. It
    /// has up to 1600 hexadecimal digits, and is empty if there is nothing that could be broken.
    std::string tenure = {};
    /// What `LockOperations::holders()` would return. Empty if that cannot be read, as without scripts.
    std::optional<LockHolders> holders = std::nullopt;

    /// On how many servers the key has its most common value.
    std::size_t on_servers = 0;
    /// Whether keys without an expiry keep everybody out for ever. On a `Redlock`, that can be so for a free lock.
    bool is_stuck = false;
    /// Whether the key exists, and is no string. That of a shared lock is a sorted set.
    bool has_other_type = false;
    /// The reasons why some servers, or the holders of a shared lock, could not be read.
    std::vector<Error> errors = {};

    /// Returns whether the state is `free`, and the lock is not stuck.
    [[nodiscard]] bool is_free() const noexcept { return state == State::free && !is_stuck; }
    /// Returns whether readers or a semaphore have the lock.
    [[nodiscard]] bool is_shared() const noexcept { return holders && holders->shared; }
    /// Returns whether nobody holds the lock, but a waiter whose turn has come is about to.
    [[nodiscard]] bool is_reserved() const noexcept {
        return state == State::held && holders && holders->count == 0 && holders->reserved > 0;
    }
};

/// The options of `LockAdmin::list()`.
struct ListOptions {
    /// Lists only the locks whose names begin with this text. It is no pattern, and follows `ClientOptions::key_prefix`.
    std::string prefix = {};
    /// The `LockPage::next` of the previous page. Empty for the first page.
    std::string cursor = {};
    /// The page ends once it has so many locks, so it may have somewhat more. Must be positive.
    std::size_t page_size = 100;
    /// No further search begins after this time, even if the page is empty. A search of a million keys takes about a second.
    TimeSpan time_limit = (TimeSpan::max)();
    /// If true, a server that fails is skipped even if its locks are then missing. See `LockPage::is_partial`.
    bool allow_partial = false;
    /// If true, no lock is read: each `LockStatus` has only its `key`. That is much faster, but it also lists keys that
    /// are no held lock, and each lock of a `Redlock` once for each server.
    bool names_only = false;
};

/// One page of a list of locks.
struct LockPage {
    /// The locks that are not free, and the stuck ones. They are sorted by name within the page only.
    std::vector<LockStatus> locks = {};
    /// The `ListOptions::cursor` of the next page. Empty after the last one. Any `LockAdmin` with the same URLs may use it.
    std::string next = {};
    /// The names of the jobs for which `kunci run --once-per` has a record. They count towards the size of the page.
    std::vector<std::string> jobs = {};
    /// About how many keys the servers have searched for this page.
    std::size_t keys_searched = 0;
    /// The reasons why servers were skipped. A `Redlock` can do without a minority.
    std::vector<Error> errors = {};
    /// Whether locks may be missing for those reasons. Only with `ListOptions::allow_partial`.
    bool is_partial = false;
};

/// The result of `LockAdmin::break_lock()`.
struct BreakResult {
    /// What has become of the lock. Nothing was changed unless it is `broken`.
    enum class Outcome : std::uint8_t {
        broken,         ///< The lock was taken away.
        was_free,       ///< There was nothing to break.
        changed_hands,  ///< The tenure has ended, and the lock is taken again.
        not_a_lock,     ///< The key is empty, or has a type that no lock of kunci has.
    };

    Outcome outcome = Outcome::was_free;  ///< See `Outcome`.
    /// Whether the lock stayed taken until a guard with default options had had time to notice. It does not if it has no
    /// holder to tell, or if the server can only delete it.
    bool has_given_notice = false;

    /// Returns whether the lock was broken.
    explicit operator bool() const noexcept { return outcome == Outcome::broken; }
};

}  // namespace kunci
