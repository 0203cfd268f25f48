#pragma once

#include <kunci/error.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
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
        released,  ///< The rest of `LockOptions::hold_at_least`, or of a break with a notice of up to 1.5 s.
        foreign,   ///< Something that kunci has not written, or a shared lock whose holders cannot be read.
    };

    std::string key = {};          ///< The lock's name, without `ClientOptions::key_prefix`.
    State state = State::unknown;  ///< See `State`.
    /// The `LockHolder::label` of an exclusive holder. `holders` has those of a shared lock.
    std::string label = {};
    /// For how long the lock stays taken without a refresh. It is `max()` if the key never expires.
    std::chrono::milliseconds time_left = {};
    /// Stands for the present holders in `LockAdmin::break_lock()`. It is no secret, so it may go into a web form. It
    /// has up to 1600 hexadecimal digits, except from `LockAdmin::select()`. It is empty if there is nothing that could
    /// be broken.
    std::string tenure = {};
    /// What `LockOperations::holders()` would return. Empty if that cannot be read, as without scripts. The waiters,
    /// and the holders of a shared lock, are read a round trip later than all else.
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
    TimeSpan time_limit = TimeSpan::max();
    /// If true, a server that fails is skipped even if its locks are then missing. See `LockPage::is_partial`.
    bool allow_partial = false;
    /// If true, each `LockStatus` has only its `key`. That is much faster, since only keys whose names end in a time are
    /// read. But it also lists keys that are no held lock.
    bool names_only = false;
    /// If true, the page has only `LockPage::contended`. It may change from one page to the next, so a caller that has
    /// seen enough locks can go on with the same cursor.
    bool contended_only = false;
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
    /// The names of the locks that have a queue of waiters, **also of those that are free for a moment**. One that is
    /// taken is also in `locks`, maybe on another page. They do not count towards the size of the page.
    std::vector<std::string> contended = {};
    /// The names of the jobs for which `run_every` has a record or a request for a run. One that has both comes twice.
    /// They do not count towards the size of the page.
    std::vector<std::string> run_every_jobs = {};
};

/// Which locks `LockAdmin::select()` finds: those that meet each condition that is set. A text that is set must not be
/// empty, so that a missing setting never widens the selection.
struct LockSelection {
    /// The names of the locks. Without any, all keys in Redis are searched.
    std::vector<std::string> names = {};
    /// The name begins with this text. It is no pattern, and follows `ClientOptions::key_prefix`.
    std::optional<std::string> prefix = std::nullopt;
    /// A holder has exactly this label.
    std::optional<std::string> label = std::nullopt;
    /// A holder's label begins with this text, as "web-3:" does for the default labels of that host.
    std::optional<std::string> label_prefix = std::nullopt;
    /// Must be true if no condition is set, and false otherwise. It is refused if `ClientOptions::key_prefix` is empty.
    bool everything = false;
    /// Is called on the calling thread after each step, with the numbers of keys searched and of locks selected so far.
    std::function<void(std::size_t, std::size_t)> on_progress = {};
};

/// The result of `LockAdmin::select()`. Both lists are sorted by name.
struct SelectedLocks {
    /// For `LockAdmin::break_locks()`. If a label was given, the `tenure` of a shared lock has only its holders.
    std::vector<LockStatus> locks = {};
    /// Keys that kunci cannot have written as locks. Also each of `LockSelection::names` that is free, or whose holders
    /// have other labels.
    std::vector<LockStatus> spared = {};
};

/// How far a break has come.
struct BreakProgress {
    std::size_t done = 0;   ///< So many locks have their result.
    std::size_t total = 0;  ///< The number of locks in the call.
    /// Until the last notice period so far ends.
    std::chrono::milliseconds time_left = {};
};

/// The options of `LockAdmin::break_lock()` and `LockAdmin::break_locks()`.
struct BreakOptions {
    /// The `notice` with which the next holder cannot begin while the old one still counts as holding the lock.
    static constexpr TimeSpan until_lease_ends = TimeSpan::max();
    /// The time in which a live guard with the default `ttl` notices a break, however many locks its client holds. Its
    /// next refresh is due within 10 s. A second is added for clock drift, and one for the round trip.
    static constexpr TimeSpan default_notice = std::chrono::seconds{12};

    /// How long a broken lock stays taken, so that its holder can notice the loss before the next one begins. It ends
    /// sooner if the key would have expired. It may be from 0 to 100 years, or `until_lease_ends`.
    ///
    /// If it is not set, a lock that a guard may hold gets `default_notice`, and any other key gets none. **A guard
    /// with a longer `ttl` may need a third of that, and one that is cut off notices nothing.** With
    /// `until_lease_ends`, the lock stays taken for as long as its key had left. That fails for a key without an
    /// expiry, and without scripts.
    ///
    /// During a period above 1.5 s, the lock has the label "being broken". A later break with a shorter period leaves
    /// it alone, unless that period is 0.
    std::optional<TimeSpan> notice = std::nullopt;
    /// A stop request ends the call early. The locks that are broken by then still become free after their notice, and
    /// the others fail with `Errc::cancelled`.
    std::stop_token cancel = {};
    /// Is called on the calling thread after each step, and at least once a second during the notice period.
    std::function<void(const BreakProgress&)> on_progress = {};
};

/// The result of `LockAdmin::break_lock()`.
struct BreakResult {
    /// What has become of the lock. Nothing was changed unless it is `broken`.
    enum class Outcome : std::uint8_t {
        broken,         ///< The lock was taken away.
        was_free,       ///< There was nothing to break.
        changed_hands,  ///< The tenure has ended, and the lock is taken again, or is being broken.
        not_a_lock,     ///< The key is empty, has a type that no lock of kunci has, or is spared.
    };

    Outcome outcome = Outcome::was_free;  ///< See `Outcome`.
    /// Whether the lock stayed taken for `BreakOptions::notice`. **That does not say that its holder has noticed.** It is
    /// false if there was no holder to tell, or if the server could only delete the key.
    bool has_given_notice = false;

    /// Returns whether the lock was broken.
    explicit operator bool() const noexcept { return outcome == Outcome::broken; }
};

/// What `LockAdmin::break_locks()` has made of one lock. It has either a `result` or an `error`.
struct BreakReport {
    std::string key = {};                              ///< The lock's name.
    std::optional<BreakResult> result = std::nullopt;  ///< What `LockAdmin::break_lock()` would return.
    /// What that would throw. The lock may then be broken or not.
    std::optional<Error> error = std::nullopt;

    /// Returns whether the lock is known to be broken.
    [[nodiscard]] bool is_broken() const noexcept { return result && *result; }
};

}  // namespace kunci
