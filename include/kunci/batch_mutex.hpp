#pragma once

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/clock.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/intrusive_list.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/detail/this_thread.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/error.hpp>
#include <kunci/impl/mutex_options.hpp>
#include <kunci/impl/waiting_thread.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

namespace kunci {

/// A mutex for a hot lock, which many threads of a process want for a short time each. It is *TimedLockable*.
///
///     kunci::BatchMutex stock{locks, "stock:42"};  // one object for all threads
///     const std::lock_guard lock{stock};
///
/// One waiting thread acquires the lock for all. The threads then use that tenure one after the other, in the order of
/// their calls, and send nothing to the server. These threads are a *batch*, and the last of them releases the lock.
/// The technique is known as lock cohorting.
///
/// Other clients see one ordinary holder, and get their turns between two batches. The mutex can be lost while it is
/// locked: check `held()` or `stop_token()`. No thread enters after a known loss. The rest of the batch acquires the
/// lock anew, once the thread that has lost it has unlocked.
///
/// Thread-safe, and not recursive. The lock client must outlive the mutex. A forked child must create its own mutex.
class BatchMutex {
  public:
    /// The default of `batch_time`.
    static constexpr std::chrono::milliseconds default_batch_time{50};

    /// Creates an unlocked mutex for the lock `key`. `options.wait_timeout` limits how long `lock()` waits. Here its
    /// default of 0 means no limit, as with any mutex.
    ///
    /// `batch_time` bounds a batch, and counts from the grant. New threads join the batch during its first half. The
    /// first thread that enters after its end is the last of the batch.
    ///
    /// Throws `std::invalid_argument` if an argument is invalid, and for the options that need a tenure for each holder:
    /// `fencing`, `max_hold`, `hold_at_least`, `shared`, a `limit` above 1, and `auto_refresh = false`.
    BatchMutex(LockOperations& locks, std::string_view key, LockOptions options = LockOptions(),
               TimeSpan batch_time = default_batch_time)
        : locks_{locks}, key_{key}, options_{std::move(options)}, batch_time_{batch_time.value()} {
        if (const char* const reason = find_refusal())
            throw std::invalid_argument("kunci: the BatchMutex " + detail::printable(key_) + ' ' + reason);
        locks_.validate(key_, options_);
    }

    BatchMutex(const BatchMutex&) = delete;
    BatchMutex& operator=(const BatchMutex&) = delete;
    /// REQUIRES: the mutex is unlocked, and no thread waits for it.
    ~BatchMutex() { KUNCI_ASSERT(owner_.tenure == nullptr && waiters_.empty()); }

    /// Blocks until this thread has the lock. Throws the same exceptions as `LockOperations::lock()`.
    ///
    /// A wait that times out may end with one try, which takes up to 250 ms more if a near server hangs.
    void lock() { static_cast<void>(lock_within(detail::wait_of_mutex(options_), IfHeld::fail)); }

    /// Tries to get the lock without waiting. Returns false if it is held, by this process or another. Throws an `Error`
    /// on any other failure. The thread is in no batch.
    [[nodiscard]] bool try_lock() { return lock_within(TimeSpan{}, IfHeld::return_empty); }

    /// Like `lock()`, but returns false if the lock is still held after `limit`. A limit of 0 or less does not wait.
    template <typename Rep, typename Period>
    [[nodiscard]] bool try_lock_for(const std::chrono::duration<Rep, Period>& limit) {
        return lock_within(limit, IfHeld::return_empty);
    }

    /// Like `try_lock_for()`, but waits until `limit`. The clock of `limit` is read only once, at the start.
    template <typename ClockType, typename D>
    [[nodiscard]] bool try_lock_until(const std::chrono::time_point<ClockType, D>& limit) {
        return lock_within(detail::wait_until(limit), IfHeld::return_empty);
    }

    /// Lets the next thread of the batch in. If there is none, it releases the lock as the destructor of a guard does.
    /// Never throws. Another thread may call it too, for example after a `std::unique_lock` was moved.
    ///
    /// REQUIRES: the mutex is locked.
    void unlock() noexcept {
        Tenure own;  // both end after `lock`
        Tenure ended;
        const std::lock_guard lock{mutex_};
        KUNCI_ASSERT(owner_.tenure != nullptr);
        own = std::exchange(owner_, {}).tenure;
        ended = move_on();
    }

    /// Returns true if this thread has locked the mutex, and certainly still holds the lock. See `LockGuard::held()`.
    [[nodiscard]] bool held() const {
        const std::lock_guard lock{mutex_};
        return is_owner() && !owner_.is_superseded && owner_.tenure->held();
    }

    /// Returns a token that is stopped when the lock of this thread's batch is lost, even if this thread has unlocked
    /// by then. If this thread has not locked the mutex, the token is never stopped.
    [[nodiscard]] std::stop_token stop_token() const {
        const std::lock_guard lock{mutex_};
        return is_owner() ? owner_.tenure->stop_token() : std::stop_token{};
    }

  private:
    using IfHeld = detail::IfHeld;
    enum class WaitEnd { entered, refused_by_server, timed_out };

    /// Enough for a slow answer, and little beside the limit of a wait. The client adds time for a far server.
    static constexpr std::chrono::milliseconds last_try_limit{250};

    /// The last copy releases the lock, and so must not end while `mutex_` is locked.
    using Tenure = std::shared_ptr<const LockGuard>;

    /// The thread that has locked the mutex.
    struct Owner {
        Tenure tenure;  // null if the mutex is unlocked
        detail::ThreadId thread = 0;
        bool is_superseded = false;  // the server has granted the lock again, so `tenure` is lost
    };

    struct Batch {
        Tenure tenure;                  // null if no batch admits further threads
        std::uint64_t last_ticket = 0;  // the waiters up to this ticket are its members
        TimePoint closes_at;            // for new members
        TimePoint ends_at;
    };

    /// A call that waits. It stands in `waiters_` for its life, and begins with `mutex_` locked.
    struct Waiter : detail::ListLink {
        Waiter(BatchMutex& of, detail::WaitingThread& caller, TimeSpan wait)
            : mutex{of},
              thread{caller},
              longest_sleep{std::max(wait.value() / 100, of.options_.retry_interval.value())},
              began_at{of.clock_.now()},
              planned_end{saturating_add(began_at, wait)},
              lock{of.mutex_},
              ticket{++of.last_ticket_} {
            mutex.waiters_.push_back(*this);
        }
        Waiter(const Waiter&) = delete;
        Waiter& operator=(const Waiter&) = delete;
        ~Waiter() {
            if (!lock) lock.lock();
            if (mutex.acquirer_ == this) mutex.acquirer_ = nullptr;
            leave_list();
            ended = mutex.move_on();
        }

        /// It moves while a restart grace holds up the thread that acquires for all.
        [[nodiscard]] TimePoint deadline() const {
            return detail::end_of_wait(began_at, planned_end, mutex.locks_.put_off_until());
        }

        void sleep() {
            lock.unlock();
            thread.sleep_until(std::min(deadline(), saturating_add(mutex.clock_.now(), longest_sleep)));
            lock.lock();
        }

        void release(Tenure tenure) {
            lock.unlock();
            tenure.reset();
            lock.lock();
        }

        BatchMutex& mutex;
        detail::WaitingThread& thread;
        // As a waiter in the client wakes to poll. A manual clock would otherwise reach the deadline in one step, before
        // the threads ahead have had any time to unlock.
        const Duration longest_sleep;
        Tenure ended;  // declared before `lock`, so that it ends later
        const TimePoint began_at;
        const TimePoint planned_end;
        std::unique_lock<std::mutex> lock;
        const std::uint64_t ticket;
    };

    /// Returns null if the mutex can honour all its arguments.
    [[nodiscard]] const char* find_refusal() const {
        if (batch_time_ < Duration::zero()) return "needs a batch_time that is not negative";
        if (!detail::is_exclusive(options_))
            return "takes no shared or limit: it admits one thread at a time";
        if (options_.fencing)
            return "takes no fencing: the threads of a batch would have the same fencing token";
        if (options_.max_hold) return "takes no max_hold: that would count for a whole batch";
        if (options_.hold_at_least != TimeSpan{})
            return "takes no hold_at_least: the threads of a batch follow each other at once";
        if (!options_.auto_refresh)
            return "needs auto_refresh: a later thread would get only the rest of the ttl";
        return nullptr;
    }

    [[nodiscard]] bool lock_within(TimeSpan wait, IfHeld if_held) {
        if (wait <= TimeSpan{}) return try_alone(TimeSpan{}, if_held);
        detail::WaitingThread thread{clock_, key_, options_.cancel};
        const WaitEnd end = wait_in_line(thread, wait, if_held);
        // If another thread has waited for the server, only a try tells whether the lock is busy or the server is down.
        if (end == WaitEnd::timed_out) return try_alone(last_try_limit, if_held);
        return end == WaitEnd::entered;
    }

    [[nodiscard]] WaitEnd wait_in_line(detail::WaitingThread& thread, TimeSpan wait, IfHeld if_held) {
        Waiter me{*this, thread, wait};
        // A batch closes before it ends, so that a later thread waits in the client by the time of the release. The
        // client then keeps its position in the queue, and leaves gaps for those who do not queue.
        if (batch_.tenure && clock_.now() < batch_.closes_at) batch_.last_ticket = me.ticket;
        while (true) {
            throw_if_cancelled();
            if (Tenure ended = move_on(&me)) {
                me.release(std::move(ended));
            } else if (&me == next_to_enter()) {
                enter_batch();
                return WaitEnd::entered;
            } else if (clock_.now() >= me.deadline()) {
                return WaitEnd::timed_out;
            } else if (&me != next_to_acquire()) {
                me.sleep();
            } else if (!acquire_for_all(me, if_held)) {
                return WaitEnd::refused_by_server;
            }
        }
    }

    /// Call it after each change. Ends the batch if it is lost or has no member left, and returns its tenure then. Wakes
    /// the waiters that can act, except for the `caller`.
    [[nodiscard]] Tenure move_on(const Waiter* caller = nullptr) noexcept {
        Tenure ended;
        const bool is_in_use = owner_.tenure || next_to_enter() != nullptr;
        if (batch_.tenure && (!is_in_use || !batch_.tenure->held())) ended.swap(batch_.tenure);
        for (Waiter* const each : {next_to_enter(), next_to_acquire()}) {
            if (each != nullptr && each != caller) each->thread.wake();
        }
        return ended;
    }

    [[nodiscard]] bool is_member(const Waiter& waiter) const {
        return batch_.tenure && waiter.ticket <= batch_.last_ticket;
    }

    [[nodiscard]] Waiter* next_to_enter() const {
        return !owner_.tenure && !waiters_.empty() && is_member(waiters_.front()) ? &waiters_.front()
                                                                                  : nullptr;
    }

    /// The most patient waiter acquires, so that the client leaves the queue as seldom as possible.
    [[nodiscard]] Waiter* next_to_acquire() const {
        if (acquirer_ != nullptr || owner_.is_superseded || waiters_.empty() || is_member(waiters_.back()))
            return nullptr;
        Waiter* chosen = &waiters_.back();
        waiters_.for_each([&](Waiter& each) {
            if (!is_member(each) && each.planned_end > chosen->planned_end) chosen = &each;
        });
        return chosen;
    }

    void enter_batch() {
        KUNCI_ASSERT(batch_.tenure && !owner_.tenure);
        owner_ = {batch_.tenure, detail::this_thread()};
        if (clock_.now() >= batch_.ends_at) batch_.tenure.reset();
    }

    /// Waits in the client, and makes all waiters a batch. Returns false if the lock has stayed busy.
    [[nodiscard]] bool acquire_for_all(Waiter& me, IfHeld if_held) {
        const bool has_limit = me.deadline() != TimePoint::max();
        acquirer_ = &me;
        me.lock.unlock();
        Tenure granted =
            acquire(has_limit ? saturating_until(clock_.now(), me.deadline()) : Duration::max(), if_held);
        me.lock.lock();
        acquirer_ = nullptr;
        if (!granted) return false;
        // This grant proves the loss of any earlier tenure that is still in use, even if its guard has not noticed.
        if (owner_.tenure) {
            // That thread may be stuck, which is why its lock was broken. Waiting for it must not block other clients.
            owner_.is_superseded = true;
            batch_.tenure.reset();  // the owner has a copy
            me.release(std::move(granted));
            return true;
        }
        Tenure lost = std::move(batch_.tenure);
        const TimePoint now = clock_.now();
        batch_ = {std::move(granted), last_ticket_, saturating_add(now, batch_time_ / 2),
                  saturating_add(now, batch_time_)};
        if (lost) me.release(std::move(lost));
        return true;
    }

    /// Makes one attempt, for a tenure of this thread alone. It waits for the server up to `limit`; 0: as any try does.
    [[nodiscard]] bool try_alone(TimeSpan limit, IfHeld if_held) {
        throw_if_cancelled();
        Tenure granted;
        std::unique_lock lock{mutex_};
        if (is_unused()) {
            lock.unlock();
            granted = tenure_of(locks_.lock_if_free(key_, options_with(limit), if_held));
            if (!granted) return false;
            lock.lock();
        }
        if (is_unused()) {
            owner_ = {std::move(granted), detail::this_thread()};
            return true;
        }
        if (if_held == IfHeld::return_empty) return false;
        throw LockAcquisitionFailed{words_of_failure("a thread of this process has its BatchMutex"),
                                    std::nullopt, 1};
    }

    [[nodiscard]] bool is_unused() const { return !owner_.tenure && !batch_.tenure; }

    /// Returns null if the lock has stayed busy.
    [[nodiscard]] Tenure acquire(TimeSpan wait, IfHeld if_held) const {
        const LockOptions options = options_with(wait);
        return tenure_of(if_held == IfHeld::fail ? locks_.lock(key_, options)
                                                 : locks_.try_lock(key_, options));
    }

    [[nodiscard]] LockOptions options_with(TimeSpan wait) const {
        LockOptions options = options_;
        options.wait_timeout = wait;
        return options;
    }

    [[nodiscard]] static Tenure tenure_of(std::optional<LockGuard> guard) {
        return guard ? std::make_shared<const LockGuard>(std::move(*guard)) : nullptr;
    }

    void throw_if_cancelled() const {
        if (options_.cancel.stop_requested()) throw WaitCancelled{words_of_failure("the wait was cancelled")};
    }

    [[nodiscard]] std::string words_of_failure(const char* why) const {
        return "kunci: cannot acquire " + detail::printable(key_) + ": " + why;
    }

    [[nodiscard]] bool is_owner() const { return owner_.thread == detail::this_thread(); }

    LockOperations& locks_;
    Clock& clock_ = locks_.clock();
    const std::string key_;
    const LockOptions options_;
    const Duration batch_time_;

    mutable std::mutex mutex_;               // guards all that follows
    detail::IntrusiveList<Waiter> waiters_;  // in the order of their tickets
    std::uint64_t last_ticket_ = 0;
    const Waiter* acquirer_ = nullptr;  // it waits in the lock client, and is in no batch
    Batch batch_;
    Owner owner_;  // if there is a batch too, both have the same tenure
};

}  // namespace kunci
#endif
