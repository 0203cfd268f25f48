#pragma once

#include <kunci/detail/printable.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/impl/job_record.hpp>
#include <kunci/impl/locked_work.hpp>
#include <kunci/impl/mutex_options.hpp>
#include <kunci/impl/waiting_thread.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::detail {

/// Runs a job of `run_every` when it is due, on one thread.
///
/// Between two runs, no process holds a lock, and each only reads the time left of the `JobRecord`.
///
/// When there is no record, each process tries the job's lock, and does not wait in its queue. A waiter would cost
/// commands for the whole run, and would begin a second run at once if the server lost its keys.
class PeriodicJob {
  public:
    /// Throws `std::invalid_argument` if an argument is invalid.
    PeriodicJob(LockOperations& locks, std::string_view key, TimeSpan period, const LockOptions& options)
        : locks_{locks},
          key_{key},
          period_{checked(key, period.value(), options)},
          record_{locks, *locks.engine_, key, period_, options.ttl},
          options_{options},
          thread_{locks.clock(), key, options.cancel} {
        locks_.validate(key, options);
        record_.validate();
        options_.wait_timeout = TimeSpan::max();
    }

    /// Returns once the job is cancelled.
    template <typename Work>
    void run(Work& work) {
        while (std::optional<LockGuard> guard = lock_when_due()) {
            // The work gets only a const guard, so serve_term may treat it as work that cannot release the lock.
            const auto run_once = [&](const std::stop_token& stop) {
                if (begin_run(*guard, stop)) static_cast<void>(call_work(work, stop, std::as_const(*guard)));
            };
            LockOperations::serve_term(*guard, options_.cancel, run_once);
        }
    }

  private:
    static constexpr Duration longest_first_pause = std::chrono::seconds{1};
    /// A record can end early: Redis loses it, an operator breaks it, or it is what a failed write has left.
    static constexpr std::chrono::milliseconds longest_sleep = std::chrono::minutes{1};
    /// If so many have had the lock without a record, other work keeps it busy, and tries could fail for ever. Two may
    /// be a long run, and the next run in the moment before it writes its record.
    static constexpr int holders_before_queueing = 3;
    /// A waiter cannot see that another process has begun the run. So it leaves the queue this often to read the record.
    static constexpr Duration time_in_queue = std::chrono::seconds{1};

    /// What has happened since this thread has last seen or written a record.
    struct Overdue {
        Duration pause{0};  // before the next read of the record
        bool was_refused = false;
        bool has_queued = false;
        int holders = 0;
        std::string last_holder = {};  // its digest
    };

    /// Returns `period`, or throws `std::invalid_argument`.
    [[nodiscard]] static Duration checked(std::string_view key, Duration period, const LockOptions& options) {
        const auto refuse = [key](const char* why) {
            throw std::invalid_argument("kunci: run_every of " + printable(key) + ' ' + why);
        };
        if (!is_exclusive(options)) refuse("takes no shared or limit: its runs must not overlap");
        if (options.hold_at_least != TimeSpan{})
            refuse("takes no hold_at_least: the period keeps its runs apart");
        if (period < JobRecord::shortest_period || period > longest_ttl)
            refuse("needs a period from 10 ms to 100 years");
        return period;
    }

    /// Returns the job's lock when a run may be due, and nothing once the job is cancelled.
    [[nodiscard]] std::optional<LockGuard> lock_when_due() try {
        while (true) {
            sleep_until_due();
            if (options_.cancel.stop_requested()) return std::nullopt;
            if (overdue_.was_refused && !is_kept_busy()) note_holder();
            if (auto guard = is_kept_busy() ? wait_in_queue() : try_lock()) return guard;
        }
    } catch (const WaitCancelled&) {
        return std::nullopt;
    }

    [[nodiscard]] bool is_kept_busy() const { return overdue_.holders >= holders_before_queueing; }

    /// Outlasts an outage, and throws an `Error` that waiting cannot cure.
    [[nodiscard]] std::optional<LockGuard> try_lock() {
        std::optional<LockGuard> guard = locks_.lock_if_free(key_, options_, IfHeld::return_empty);
        if (!guard && !std::exchange(overdue_.was_refused, true)) overdue_.pause = first_pause();
        return guard;
    }

    /// After a failure, `try_lock` comes next, because it knows whether the failure will pass.
    [[nodiscard]] std::optional<LockGuard> wait_in_queue() {
        // At the back of the queue again, this thread might never get its turn.
        if (std::exchange(overdue_.has_queued, true)) locks_.engine_->give_first_position(key_);
        overdue_.pause = Duration::zero();
        LockOptions options = options_;
        options.wait_timeout = std::max(time_in_queue, locks_.engine_->operation_timeout());
        std::error_code error;
        std::optional<LockGuard> guard = locks_.try_lock(key_, options, error);
        if (error) overdue_ = {.pause = first_pause()};
        return guard;
    }

    /// Also returns when the job is cancelled.
    void sleep_until_due() {
        sleep(overdue_.pause);
        while (!options_.cancel.stop_requested()) {
            // After a failure, the try of the job's lock reports it, and knows whether it will pass.
            const auto left = record_.read_time_left(options_.cancel);
            if (!left) return;
            overdue_ = {};
            sleep(sleep_for_record(*left));
        }
    }

    /// Backs off while one holder keeps the lock, as a run does that takes longer than the period. A server without
    /// scripts shows neither holders nor the record, so there each holder may be a run.
    void note_holder() {
        const std::optional<std::string> holder = locks_.engine_->digest_of_holder(key_, options_.cancel);
        if (!holder || (!holder->empty() && *holder == overdue_.last_holder)) return back_off();
        ++overdue_.holders;
        overdue_.pause = first_pause();
        if (!holder->empty()) overdue_.last_holder = *holder;
    }

    /// Returns true if the work is to run now. Throws an `Error` that waiting cannot cure. REQUIRES: `guard` is that of
    /// the job's lock, and `stop` is the work's token.
    [[nodiscard]] bool begin_run(const LockGuard& guard, const std::stop_token& stop) try {
        overdue_ = {.pause = first_pause()};
        const JobRecord::Claim claim = record_.claim_run(guard, stop);
        if (claim.is_granted) overdue_ = {};
        if (claim.time_left) overdue_.pause = sleep_for_record(*claim.time_left);
        return claim.is_granted;
    } catch (const Error& error) {
        // The next try of the job's lock knows whether a refused login will pass.
        if (is_permanent(error.errc()) && !is_refused_login(error.errc())) throw;
        return false;
    }

    [[nodiscard]] Duration first_pause() const { return std::min(period_ / 10, longest_first_pause); }

    /// A pause of a whole period could miss the record of the next run.
    void back_off() { overdue_.pause = std::min({2 * overdue_.pause, period_ / 2, Duration{longest_sleep}}); }

    [[nodiscard]] static Duration sleep_for_record(std::chrono::milliseconds time_left) {
        return std::min(time_left, longest_sleep - JobRecord::last_millisecond) + JobRecord::last_millisecond;
    }

    void sleep(Duration time) { thread_.sleep_until(saturating_add(locks_.now(), time)); }

    LockOperations& locks_;
    const std::string key_;
    const Duration period_;
    JobRecord record_;
    LockOptions options_;
    WaitingThread thread_;
    Overdue overdue_;
};

}  // namespace kunci::detail
