#pragma once

#include <kunci/detail/lock_rounds.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/detail/this_thread.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>

#include <algorithm>
#include <chrono>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci {

/// One distributed lock as a standard mutex: it meets the *TimedLockable* requirements, so that
/// `std::scoped_lock`, `std::unique_lock` and their like work on it, also over several at once without deadlock.
///
/// It excludes threads and processes alike. Like `std::mutex` it is not recursive, and `unlock` belongs to the
/// thread that locked; unlike it, it can be lost while locked: `held()` and `stop_token()` tell. Thread-safe.
/// The lock object that it is made from outlives it. A forked child makes one of its own: another thread may have
/// been in the middle of a call of this one.
///
/// `std::lock` and `std::scoped_lock` unlock what they have when a further mutex is taken, and begin again. The mutex knows that by a
/// lock, a failed `try_lock()` of another `DistributedMutex` and the unlock, each within 1 ms of the call before:
/// - Such an unlock frees the lock at once, whatever `hold_at_least` says.
/// - Two mutexes for one lock under one `std::lock` would keep each other out for ever. After three rounds each, they share one
///   tenure until both are unlocked. If their options differ, `try_lock()` throws `std::system_error` with
///   `std::errc::resource_deadlock_would_occur` instead.
class DistributedMutex {
  public:
    /// `options.wait_timeout` bounds `lock()`; 0, the default, means without limit, as for any mutex.
    /// Throws `std::invalid_argument` if the key or an option makes no sense.
    DistributedMutex(LockOperations& locks, std::string_view key, LockOptions options = {})
        : locks_{locks}, key_{key}, options_{std::move(options)} {
        locks_.validate(key_, options_);
    }

    DistributedMutex(const DistributedMutex&) = delete;
    DistributedMutex& operator=(const DistributedMutex&) = delete;
    ~DistributedMutex() = default;

    /// Waits for the lock. Throws what `LockOperations::lock` throws.
    void lock() {
        LockOptions options = options_;
        if (options.wait_timeout == TimeSpan{}) options.wait_timeout = (TimeSpan::max)();
        Rounds rounds{clock_};
        rounds.note_wait(this);
        keep(tenure_of(locks_.lock(key_, options)), rounds);
    }

    /// True if the lock is ours now, false if somebody else holds it; does not wait.
    [[nodiscard]] bool try_lock() {
        Rounds rounds{clock_};
        rounds.note_try(this);
        return try_for(TimeSpan{}, rounds) || (rounds.goes_in_circles(this) && share(rounds));
    }

    /// As try_lock, but waits for up to `limit`; a limit of 0 or less does not wait.
    template <typename Rep, typename Period>
    [[nodiscard]] bool try_lock_for(const std::chrono::duration<Rep, Period>& limit) {
        Rounds::end();
        Rounds rounds{clock_};
        return try_for((std::max)(TimeSpan{limit}, TimeSpan{}), rounds);
    }

    /// As try_lock, but waits until `limit` by its own clock, read once.
    template <typename ClockType, typename D>
    [[nodiscard]] bool try_lock_until(const std::chrono::time_point<ClockType, D>& limit) {
        const auto now = ClockType::now();
        return limit > now ? try_lock_for(limit - now) : try_lock();
    }

    /// Releases the lock that this thread took. In a thread that took none (a `std::unique_lock` may have been
    /// moved) it ends one that has been lost, if there is one, else the only one there is. Never throws: what
    /// cannot be released now goes on in the background, and the observer sees it.
    void unlock() noexcept {
        Rounds rounds{clock_};
        // Released outside of the mutex, which must not be held during I/O.
        const std::shared_ptr<Tenure> ended = take();
        if (rounds.note_unlock(ended) && ended.use_count() == 1) ended->guard.withdraw();
    }

    /// Whether the lock that this thread took is certainly ours at this instant.
    [[nodiscard]] bool held() const {
        const auto own = use_own();
        return own && own->guard.held();
    }

    /// Stops when the lock that this thread took is lost; a token that never stops if it took none.
    [[nodiscard]] std::stop_token stop_token() const {
        const auto own = use_own();
        return own ? own->guard.stop_token() : std::stop_token{};
    }

    /// The number of the tenure that this thread has; empty if it took no lock, or took it without `LockOptions::fencing`.
    [[nodiscard]] FencingToken fencing_token() const {
        const auto own = use_own();
        return own ? own->guard.fencing_token() : FencingToken{};
    }

  private:
    struct Tenure {
        LockGuard guard;
        LockOptions options;
    };
    using Rounds = detail::LockRounds<Tenure>;

    // There is more than one only when a lock was lost: its thread does not know yet, while another has it.
    struct Owned {
        detail::ThreadId owner;
        std::shared_ptr<Tenure> tenure;
    };

    [[nodiscard]] bool try_for(TimeSpan wait, Rounds& rounds) {
        LockOptions options = options_;
        options.wait_timeout = wait;
        auto guard = locks_.try_lock(key_, options);
        if (guard) keep(tenure_of(std::move(*guard)), rounds);
        return guard.has_value();
    }

    /// Joins the tenure of another mutex of this round, if that is what keeps this one out.
    [[nodiscard]] bool share(Rounds& rounds) {
        if (own()) return false;
        const auto twin = rounds.find_taken([this](const Tenure& each) { return is_of_this_lock(each); });
        if (!twin) return false;
        if (!is_held_alike(twin->options, options_)) {
            throw std::system_error{std::make_error_code(std::errc::resource_deadlock_would_occur),
                                    "kunci: two mutexes for " + detail::printable(key_) +
                                        " with different options are locked together"};
        }
        keep(twin, rounds);
        return true;
    }

    [[nodiscard]] static bool is_held_alike(const LockOptions& a, const LockOptions& b) {
        return a.ttl == b.ttl && a.auto_refresh == b.auto_refresh && a.fencing == b.fencing &&
               a.max_hold == b.max_hold && a.hold_at_least == b.hold_at_least;
    }

    /// The tenure may be of another lock object, on other servers. So ours are asked whether they have its token.
    [[nodiscard]] bool is_of_this_lock(const Tenure& tenure) const {
        const LockToken token = tenure.guard.token();
        return token.key() == LockKey{locks_.engine_->key_prefix(), key_}.view() &&
               locks_.refresh(token, tenure.options.ttl);
    }

    [[nodiscard]] std::shared_ptr<Tenure> tenure_of(LockGuard guard) const {
        return std::make_shared<Tenure>(Tenure{std::move(guard), options_});
    }

    void keep(const std::shared_ptr<Tenure>& tenure, Rounds& rounds) {
        rounds.note_taken(tenure);
        const std::lock_guard lock{mutex_};
        owned_.push_back({detail::this_thread(), tenure});
    }

    /// The tenure that this thread took last; null if it took none.
    [[nodiscard]] std::shared_ptr<Tenure> own() const {
        const std::lock_guard lock{mutex_};
        const Owned* found = find_own();
        return found != nullptr ? found->tenure : nullptr;
    }
    /// The same, for the critical section: the next unlock is no back-off.
    [[nodiscard]] std::shared_ptr<Tenure> use_own() const {
        Rounds::end();
        return own();
    }

    [[nodiscard]] const Owned* find_own() const {
        const Owned* newest = nullptr;
        for (const Owned& each : owned_) {
            if (each.owner == detail::this_thread()) newest = &each;
        }
        return newest;
    }

    [[nodiscard]] const Owned* find_to_unlock() const {
        if (const Owned* found = find_own()) return found;
        for (const Owned& each : owned_) {
            if (each.tenure->guard.valid_until() <= clock_.now()) return &each;
        }
        return owned_.size() == 1 ? owned_.data() : nullptr;
    }

    [[nodiscard]] std::shared_ptr<Tenure> take() noexcept {
        const std::lock_guard lock{mutex_};
        const Owned* found = find_to_unlock();
        if (found == nullptr) return nullptr;
        std::shared_ptr<Tenure> tenure = found->tenure;
        owned_.erase(owned_.begin() + (found - owned_.data()));
        return tenure;
    }

    LockOperations& locks_;
    const Clock& clock_ = locks_.engine_->clock();
    const std::string key_;
    const LockOptions options_;
    mutable std::mutex mutex_;
    std::vector<Owned> owned_;  // the oldest first; guarded by mutex_
};

}  // namespace kunci
