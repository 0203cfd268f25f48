#pragma once

#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_label.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>

namespace kunci::detail {

/// The *record* of a job of `run_every`, and what one thread remembers of it.
///
/// Each run begins by writing the record: a lock that lasts for the period, and that nobody releases. So the server's
/// expiry is the timer. If the record is gone before its time, Redis has lost it, and it is written again. Whoever
/// removes it on purpose leaves a *request* for a run. That is a key of its own, so that a process which only looks for
/// the record runs the job too.
class JobRecord {
  public:
    static constexpr Duration shortest_period = std::chrono::milliseconds{10};
    /// Redis keeps a key during the millisecond in which its time left is 0.
    static constexpr std::chrono::milliseconds last_millisecond{1};

    /// What has come of `claim_run`.
    struct Claim {
        bool is_granted = false;
        std::optional<std::chrono::milliseconds> time_left =
            std::nullopt;  ///< Of a record that is in the way.
    };

    /// `lock_ttl`: that of the job's lock.
    JobRecord(LockOperations& locks, std::string_view job, Duration period, TimeSpan lock_ttl)
        : locks_{locks},
          key_{std::string{job}.append(next_run_suffix)},
          request_{std::string{job}.append(run_request_suffix)},
          ttl_{period - last_millisecond},
          lock_ttl_{lock_ttl} {}

    /// Throws `std::invalid_argument` if the record cannot be written.
    void validate() const { locks_.validate(key_, {.ttl = ttl_}); }

    /// Empty if there is no record, and after a failure.
    [[nodiscard]] std::optional<std::chrono::milliseconds> read_time_left(const std::stop_token& stop) {
        if (may_have_left_orphan_) request_run(stop);
        std::error_code error;
        const TimePoint asked_at = locks_.now();
        const std::optional<LockHolders> record = locks_.engine_->holders(key_, stop, &error);
        if (!record || record->list.empty()) return std::nullopt;
        const LockHolder& last_run = record->list.front();
        remember(asked_at, last_run.time_left);
        label_ = LockLabel::fit(last_run.label);
        return last_run.time_left;
    }

    /// Writes the record of a new run, if one is due or requested. Otherwise it restores a lost record. Throws `Error`.
    /// REQUIRES: this thread holds the job's lock, and `stop` is the work's token.
    [[nodiscard]] Claim claim_run(const LockLabel& label, const std::stop_token& stop) {
        const bool is_early = time_until_due() >= shortest_period;
        const bool is_requested = is_early && has_request(stop);
        const TimePoint asked_at = locks_.now();
        try {
            if (is_early && !is_requested) return restore(stop);
            if (!write(label, stop)) return {};
        } catch (const LockAcquisitionFailed& refusal) {
            if (may_have_left_orphan_ || !refusal.holder_ttl()) return {};
            remember(asked_at, *refusal.holder_ttl());
            return {.time_left = refusal.holder_ttl()};
        }
        due_at_ = saturating_add(asked_at, ttl_);
        label_ = label;
        if (is_requested) remove_request();
        return {.is_granted = true};
    }

  private:
    /// Each process looks for the record, and tries the job's lock, several times before this ends.
    static constexpr Duration ttl_of_own_request = std::chrono::minutes{5};

    /// A record of a longer period is not restored in full, since that period may have been a mistake.
    void remember(TimePoint asked_at, std::chrono::milliseconds time_left) {
        due_at_ = saturating_add(asked_at, std::min(TimeSpan{time_left}, TimeSpan{ttl_}));
    }

    [[nodiscard]] std::chrono::milliseconds time_until_due() const {
        return std::chrono::ceil<std::chrono::milliseconds>(saturating_until(locks_.now(), due_at_));
    }

    [[nodiscard]] Claim restore(const std::stop_token& stop) {
        const std::chrono::milliseconds left = time_until_due();
        if (left >= shortest_period)
            static_cast<void>(locks_.acquire(key_, {.ttl = left, .cancel = stop, .label = label_}));
        return {.time_left = left};
    }

    /// Returns false if the work is not to run after all.
    [[nodiscard]] bool write(const LockLabel& label, const std::stop_token& stop) try {
        LockToken record = locks_.acquire(key_, {.ttl = ttl_, .cancel = stop, .label = label});
        may_have_left_orphan_ = false;
        if (!stop.stop_requested()) return true;
        request_run({});  // so that another process makes this run
        static_cast<void>(locks_.release(record));
        return false;
    } catch (const Error& error) {
        if (error.errc() != Errc::lock_held) may_have_left_orphan_ = true;
        throw;
    }

    /// It tries the key, since a server without scripts shows no holders. Only a holder of the job's lock does that, so
    /// nobody takes the try for a request.
    [[nodiscard]] bool has_request(const std::stop_token& stop) try {
        return !locks_.try_lock(request_, {.ttl = lock_ttl_, .cancel = stop}).was_free();
    } catch (const Error& error) {
        if (error.errc() != Errc::acl_denied) throw;
        return false;
    }

    void request_run(const std::stop_token& stop) {
        std::error_code error;
        static_cast<void>(locks_.try_acquire(
            request_,
            {.ttl = std::min(ttl_, ttl_of_own_request), .cancel = stop, .label = label_of(run_request_token)},
            error));
        may_have_left_orphan_ = error && error != Errc::acl_denied;
    }

    /// If that fails, the request only lets one loss of the record start a run.
    void remove_request() {
        std::error_code error;
        LockToken request{std::string{locks_.engine_->key_prefix()}.append(request_), run_request_token};
        static_cast<void>(locks_.release(request, error));
    }

    LockOperations& locks_;
    const std::string key_;
    const std::string request_;
    const Duration ttl_;
    const TimeSpan lock_ttl_;
    TimePoint due_at_ = TimePoint::min();  // by the last record that this thread has seen or written
    LockLabel label_;                      // of that record
    /// A record without a run is released again. A process that has seen it would restore it, and the run would be
    /// skipped. So a request must follow.
    bool may_have_left_orphan_ = false;
};

}  // namespace kunci::detail
