#pragma once

#include <kunci/detail/printable.hpp>
#include <kunci/detail/this_thread.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/impl/lock_rounds.hpp>
#include <kunci/impl/mutex_options.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci {

/// What `lock()` does if its thread has locked the same `DistributedMutex` already. The names are those of POSIX.
enum class MutexType {
    /// It waits. That is right if the `std::unique_lock` was moved to another thread, or belongs to a coroutine.
    normal,
    /// It throws at once. Use this only if the thread that locks the mutex always unlocks it.
    error_checking,
};

/// One distributed lock as a standard mutex. It meets the *TimedLockable* and *SharedTimedLockable*
/// requirements, so it works with `std::unique_lock`, `std::shared_lock` and `std::scoped_lock`. The last one locks
/// several mutexes without deadlock.
///
///     kunci::DistributedMutex from{locks, "account:1"}, to{locks, "account:2"};
///     std::scoped_lock both{from, to};
///
/// It excludes both threads and processes. Like `std::mutex`, it is not recursive, and the thread that locked
/// it should unlock it. Unlike `std::mutex`, it can be lost while locked: check `held()` or `stop_token()`.
///
/// Thread-safe. The lock client must outlive the mutex. A forked child must create its own mutex, because
/// another thread may have been inside a call at the time of the fork.
///
/// `std::lock` and `std::scoped_lock` back off when one mutex is busy: they unlock the others and start a new
/// round. The mutex detects a back-off from three calls, each within 1 ms of the previous one: a lock, a
/// failed `try_lock()` on another `DistributedMutex`, and the unlock. The detection has three effects:
/// - The unlock of a back-off frees the lock at once, regardless of `LockOptions::hold_at_least`.
/// - A mutex keeps the turn that it has waited for and not used. Its `try_lock()` in a later round waits at the front
///   of the queue, provided that its key sorts after those taken. A lock with a queue is hardly ever free, so the
///   rounds would not end otherwise. The other mutexes stay locked meanwhile, for the rest of one turn. The wait
///   takes at most as long as the rounds so far, 10 s, and a tenth of a `max_hold` or of a `ttl` without refresh.
/// - Two mutexes for the same lock in one `std::lock` do not block each other for ever. After three rounds
///   each, they share one tenure until both are unlocked. If their options differ, `try_lock()` throws
///   `std::system_error` with `std::errc::resource_deadlock_would_occur` instead.
class DistributedMutex {
  public:
    /// Creates an unlocked mutex for the lock `key`. `options.wait_timeout` limits how long `lock()` waits.
    /// Here its default of 0 means no limit, as with any mutex. Throws `std::invalid_argument` if the key or
    /// an option is invalid.
    ///
    /// `lock()`, and so `std::unique_lock`, is always exclusive. `options.limit` counts only for `lock_shared()`, and
    /// `options.shared` is ignored. So a semaphore needs `std::shared_lock`. See also `validate_exclusive()`.
    DistributedMutex(LockOperations& locks, std::string_view key, LockOptions options = LockOptions(),
                     MutexType type = MutexType::normal)
        : locks_{locks}, key_{key}, options_{std::move(options)}, type_{type} {
        locks_.validate(key_,
                        options_of(options_.limit ? Mode::shared : Mode::exclusive, options_.wait_timeout));
    }

    DistributedMutex(const DistributedMutex&) = delete;
    DistributedMutex& operator=(const DistributedMutex&) = delete;
    ~DistributedMutex() = default;

    /// Throws `std::invalid_argument` if the options have `shared` or a `limit` above 1, which `lock()` would ignore.
    /// Call it at the start if the options come from elsewhere, and the mutex is only ever locked exclusively.
    void validate_exclusive() const {
        if (detail::is_exclusive(options_)) return;
        throw std::invalid_argument("kunci: lock() of the mutex " + detail::printable(key_) +
                                    " is exclusive, and ignores shared and limit; use std::shared_lock");
    }

    /// Blocks until the lock is acquired. Throws the same exceptions as `LockOperations::lock()`.
    ///
    /// If this thread has locked this mutex already, it waits for another thread to unlock it. With
    /// `MutexType::error_checking`, it throws an `Error` with `Errc::would_deadlock` instead.
    void lock() { lock_as(Mode::exclusive); }

    /// Tries to acquire the lock without waiting. Returns true on success, and false if the lock is already
    /// held. Throws an `Error` on any other failure.
    [[nodiscard]] bool try_lock() { return try_lock_as(Mode::exclusive); }

    /// Like `try_lock()`, but waits for up to `limit`. A limit of 0 or less does not wait.
    template <typename Rep, typename Period>
    [[nodiscard]] bool try_lock_for(const std::chrono::duration<Rep, Period>& limit) {
        return wait_as(Mode::exclusive, limit);
    }

    /// Like `try_lock()`, but waits until `limit`. The clock of `limit` is read only once, at the start.
    template <typename ClockType, typename D>
    [[nodiscard]] bool try_lock_until(const std::chrono::time_point<ClockType, D>& limit) {
        const TimeSpan wait = detail::wait_until(limit);
        return wait > TimeSpan{} ? try_lock_for(wait.value()) : try_lock();
    }

    /// Releases the lock that this thread acquired. Never throws: a release that fails is reported to the
    /// observer, and retried in the background.
    ///
    /// Another thread may call it too, for example after a `std::unique_lock` was moved. The call then ends a
    /// tenure that was lost, if there is one. Otherwise it ends the mutex's only tenure.
    void unlock() noexcept { unlock_as(Mode::exclusive); }

    /// Like `lock()`, but as a reader. See `LockOptions::shared`. Each thread has a tenure of its own.
    void lock_shared() { lock_as(Mode::shared); }

    /// Like `try_lock()`, but as a reader.
    [[nodiscard]] bool try_lock_shared() { return try_lock_as(Mode::shared); }

    /// Like `try_lock_for()`, but as a reader.
    template <typename Rep, typename Period>
    [[nodiscard]] bool try_lock_shared_for(const std::chrono::duration<Rep, Period>& limit) {
        return wait_as(Mode::shared, limit);
    }

    /// Like `try_lock_until()`, but as a reader.
    template <typename ClockType, typename D>
    [[nodiscard]] bool try_lock_shared_until(const std::chrono::time_point<ClockType, D>& limit) {
        const TimeSpan wait = detail::wait_until(limit);
        return wait > TimeSpan{} ? try_lock_shared_for(wait.value()) : try_lock_shared();
    }

    /// Like `unlock()`, but as a reader. If another thread calls it, the mutex cannot know which tenure is meant.
    /// That one then lasts until the other readers of this mutex have unlocked.
    void unlock_shared() noexcept { unlock_as(Mode::shared); }

    /// Returns true if this thread acquired the lock and certainly still holds it. See `LockGuard::held()`.
    [[nodiscard]] bool held() const {
        const auto own = use_own();
        return own && own->guard.held();
    }

    /// Returns a token that is stopped when this thread's lock is lost. If this thread has not acquired the
    /// lock, the token is never stopped.
    [[nodiscard]] std::stop_token stop_token() const {
        const auto own = use_own();
        return own ? own->guard.stop_token() : std::stop_token{};
    }

    /// Returns the fencing token of this thread's tenure. It is empty if this thread has not acquired the
    /// lock, or if `LockOptions::fencing` is off.
    [[nodiscard]] FencingToken fencing_token() const {
        const auto own = use_own();
        return own ? own->guard.fencing_token() : FencingToken{};
    }

  private:
    enum class Mode { exclusive, shared };

    struct Tenure {
        LockGuard guard;
        LockOptions options;
    };
    using Rounds = detail::LockRounds<Tenure>;

    // A tenure and its thread. There are several for readers, and after a loss: one thread has not unlocked
    // yet, and another has acquired the lock.
    struct Owned {
        [[nodiscard]] bool is_reader() const { return tenure->options.shared; }

        detail::ThreadId owner;
        std::shared_ptr<Tenure> tenure;
    };

    [[nodiscard]] LockOptions options_of(Mode mode, TimeSpan wait) const {
        LockOptions options = options_;
        options.wait_timeout = wait;
        options.shared = mode == Mode::shared;
        if (!options.shared) options.limit.reset();
        return options;
    }

    void lock_as(Mode mode) {
        const LockOptions options = options_of(mode, detail::wait_of_mutex(options_));
        Rounds rounds{clock_};
        rounds.note_wait(this);
        if (type_ == MutexType::error_checking) refuse_own_lock(options);
        keep(tenure_of(locks_.lock(key_, options), options), rounds);
    }

    void refuse_own_lock(const LockOptions& options) const {
        const std::shared_ptr<Tenure> tenure = own();
        const bool shares =
            tenure && detail::wants_to_share(tenure->options) && detail::wants_to_share(options);
        if (!tenure || shares || !tenure->guard.held()) return;
        locks_.engine_->report_deadlock(LockKey{locks_.engine_->key_prefix(), key_}, nullptr);
    }

    [[nodiscard]] bool try_lock_as(Mode mode) {
        Rounds rounds{clock_};
        rounds.note_try(this);
        return try_with(options_of(mode, TimeSpan{}), rounds) || wait_in_order(mode, rounds) ||
               (rounds.goes_in_circles(this) && share(mode, rounds));
    }

    [[nodiscard]] bool wait_as(Mode mode, TimeSpan limit) {
        Rounds::end();
        Rounds rounds{clock_};
        return try_with(options_of(mode, std::max(limit, TimeSpan{})), rounds);
    }

    void unlock_as(Mode mode) noexcept {
        Rounds rounds{clock_};
        // The lock is released outside mutex_, which must not be held during I/O.
        const std::shared_ptr<Tenure> ended = take(mode);
        if (rounds.note_unlock(ended) && ended.use_count() == 1) ended->guard.withdraw();
        while (mode == Mode::shared && take_spare()) {
        }
    }

    [[nodiscard]] bool try_with(const LockOptions& options, Rounds& rounds) {
        auto guard = locks_.try_lock(key_, options);
        if (guard) keep(tenure_of(std::move(*guard), options), rounds);
        return guard.has_value();
    }

    /// Waits in the order of the keys form no circle. But `std::lock` only rotates its arguments, and no rotation
    /// of c, b, a is in order. So after three rounds it is enough that the first key sorts before this one.
    [[nodiscard]] bool is_in_order(const Rounds& rounds) const {
        const LockKey key{locks_.engine_->key_prefix(), key_};
        const auto first = rounds.find_taken([](const Tenure&) { return true; });
        return !rounds.find_taken([&](const Tenure& each) {
            const int order = each.guard.token().key().compare(key.view());
            return order == 0 || (order > 0 && (&each == first.get() || !rounds.goes_in_circles(this)));
        });
    }

    /// The limit ends a circle with a thread that waits in another order. And a lease that is not refreshed must
    /// last for the work.
    [[nodiscard]] Duration longest_wait(const Rounds& rounds) const {
        Duration longest = std::min<Duration>(rounds.time_since_back_off(), std::chrono::seconds{10});
        if (options_.wait_timeout != TimeSpan{}) longest = std::min(longest, options_.wait_timeout.value());
        const auto runs_down = [&](const Tenure& each) {
            if (!each.options.auto_refresh) return each.guard.remaining() / 10 < longest;
            return each.options.max_hold && each.options.max_hold->value() / 10 < longest;
        };
        while (longest > Duration::zero() && rounds.find_taken(runs_down)) longest /= 2;
        return longest;
    }

    /// Returns true if the lock is acquired.
    [[nodiscard]] bool wait_in_order(Mode mode, Rounds& rounds) {
        const LockOptions options = options_of(mode, longest_wait(rounds));
        if (options.wait_timeout <= TimeSpan{} || !rounds.has_waited_for(this) || !is_in_order(rounds))
            return false;
        locks_.engine_->give_first_position(key_);
        std::error_code error;  // the next round reports a failure that lasts
        auto guard = locks_.try_lock(key_, options, error);
        if (guard) keep(tenure_of(std::move(*guard), options), rounds);
        return guard.has_value();
    }

    /// Shares the tenure of another mutex of this round, if that tenure is what blocks this mutex. Returns
    /// true if it is shared now.
    [[nodiscard]] bool share(Mode mode, Rounds& rounds) {
        if (own()) return false;
        const auto twin = rounds.find_taken([this](const Tenure& each) { return is_of_this_lock(each); });
        if (!twin) return false;
        if (!is_held_alike(twin->options, options_of(mode, {}))) {
            throw std::system_error{std::make_error_code(std::errc::resource_deadlock_would_occur),
                                    "kunci: two mutexes for " + detail::printable(key_) +
                                        " with different options are locked together"};
        }
        keep(twin, rounds);
        return true;
    }

    [[nodiscard]] static bool is_held_alike(const LockOptions& a, const LockOptions& b) {
        return a.ttl == b.ttl && a.auto_refresh == b.auto_refresh && a.fencing == b.fencing &&
               a.max_hold == b.max_hold && a.hold_at_least == b.hold_at_least && a.shared == b.shared &&
               a.limit == b.limit && a.lock_delay == b.lock_delay;
    }

    /// Returns true if `tenure` holds this mutex's lock. An equal key is not enough: the tenure may belong to
    /// another client on other servers. A refresh shows whether our servers have its token.
    [[nodiscard]] bool is_of_this_lock(const Tenure& tenure) const {
        const LockToken token = tenure.guard.token();
        return token.key() == LockKey{locks_.engine_->key_prefix(), key_}.view() &&
               locks_.refresh(token, tenure.options.ttl);
    }

    [[nodiscard]] static std::shared_ptr<Tenure> tenure_of(LockGuard guard, const LockOptions& options) {
        return std::make_shared<Tenure>(Tenure{std::move(guard), options});
    }

    void keep(const std::shared_ptr<Tenure>& tenure, Rounds& rounds) {
        rounds.note_taken(tenure);
        const std::lock_guard lock{mutex_};
        owned_.push_back({detail::this_thread(), tenure});
    }

    /// Returns the tenure that this thread acquired last, or null if it has none.
    [[nodiscard]] std::shared_ptr<Tenure> own() const {
        const std::lock_guard lock{mutex_};
        const Owned* found = find_own();
        return found != nullptr ? found->tenure : nullptr;
    }
    /// Like `own()`, but also records that the thread uses the lock, so the next unlock is not a back-off.
    [[nodiscard]] std::shared_ptr<Tenure> use_own() const {
        Rounds::end();
        return own();
    }

    /// `mode`: empty for either. After a loss, a thread may have a tenure of each.
    [[nodiscard]] const Owned* find_own(std::optional<Mode> mode = std::nullopt) const {
        const Owned* newest = nullptr;
        for (const Owned& each : owned_) {
            const bool has_mode = !mode || each.is_reader() == (mode == Mode::shared);
            if (has_mode && each.owner == detail::this_thread()) newest = &each;
        }
        return newest;
    }

    [[nodiscard]] const Owned* find_to_unlock(Mode mode) const {
        if (const Owned* found = find_own(mode)) return found;
        if (mode == Mode::shared) return nullptr;
        // A writer is lost if a later tenure was granted, even if its guard has not noticed yet.
        const auto oldest = std::ranges::find(owned_, false, &Owned::is_reader);
        return oldest != owned_.end() ? &*oldest : nullptr;
    }

    [[nodiscard]] std::shared_ptr<Tenure> take(Mode mode) noexcept {
        const std::lock_guard lock{mutex_};
        const Owned* found = find_to_unlock(mode);
        if (found == nullptr && mode == Mode::shared && spare_ < readers()) ++spare_;
        return found != nullptr ? remove(*found) : nullptr;
    }

    /// Returns a reader's tenure, if other threads have unlocked for all that are left.
    [[nodiscard]] std::shared_ptr<Tenure> take_spare() noexcept {
        const std::lock_guard lock{mutex_};
        spare_ = std::min(spare_, readers());
        if (spare_ == 0 || spare_ < readers()) return nullptr;
        --spare_;
        return remove(*std::ranges::find_if(owned_, &Owned::is_reader));
    }

    [[nodiscard]] std::ptrdiff_t readers() const { return std::ranges::count_if(owned_, &Owned::is_reader); }

    [[nodiscard]] std::shared_ptr<Tenure> remove(const Owned& found) noexcept {
        std::shared_ptr<Tenure> tenure = found.tenure;
        owned_.erase(owned_.begin() + (&found - owned_.data()));
        return tenure;
    }

    LockOperations& locks_;
    const Clock& clock_ = locks_.clock();
    const std::string key_;
    const LockOptions options_;
    const MutexType type_;
    mutable std::mutex mutex_;
    std::vector<Owned> owned_;  // the oldest first; guarded by mutex_
    std::ptrdiff_t spare_ = 0;  // readers for which another thread has unlocked; guarded by mutex_
};

}  // namespace kunci
