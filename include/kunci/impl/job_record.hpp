#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_label.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>

namespace kunci::detail {

/// The *record* of a job of `run_every`, and what one thread remembers of it.
///
/// Each run begins by writing the record: a lock that lasts for the period, and that nobody releases. So the server's
/// expiry is the timer. If the record is gone before its time, Redis has lost it, and it is written again. A break of
/// the record leaves a *request* for a run, so that it is not taken for a loss. So does a process that takes its record
/// back. The request is a key of its own.
class JobRecord {
  public:
    static constexpr Duration shortest_period = std::chrono::milliseconds{10};
    /// Redis keeps a key during the millisecond in which its time left is 0.
    static constexpr std::chrono::milliseconds last_millisecond{1};

    /// What has come of `claim_run`.
    struct Claim {
        bool is_granted = false;
        /// Of a record that is in the way.
        std::optional<std::chrono::milliseconds> time_left = std::nullopt;
    };

    /// `engine`: that of `locks`, whose reads a stop token can end. `lock_ttl`: that of the job's lock.
    JobRecord(LockOperations& locks, Engine& engine, std::string_view job, Duration period, TimeSpan lock_ttl)
        : locks_{locks},
          engine_{engine},
          key_{std::string{job}.append(next_run_suffix)},
          request_{std::string{job}.append(run_request_suffix)},
          ttl_{period - last_millisecond},
          lock_ttl_{lock_ttl} {}

    /// Throws `std::invalid_argument` if the record cannot be written.
    void validate() const { locks_.validate(key_, {.ttl = ttl_}); }

    /// Restores a lost record, also while the job's lock is taken. Empty if a run is due or requested, and after a
    /// failure.
    [[nodiscard]] std::optional<std::chrono::milliseconds> read_time_left(const std::stop_token& stop) try {
        if (may_have_left_orphan_) request_run(stop);
        const TimePoint asked_at = locks_.now();
        const std::optional<LockHolders> record = read(key_, stop);
        if (!record) return std::nullopt;
        if (!record->list.empty()) {
            due_at_ = saturating_add(asked_at, TimeSpan{record->list.front().time_left});
            label_ = LockLabel::fit(record->list.front().label);
            return record->list.front().time_left;
        }
        if (record->locked) return std::nullopt;
        const Step step = step_without_record(nullptr, stop);
        if (step == Step::run_on_request)
            due_at_ = asked_at;  // the request may end before the job's lock is free
        return step == Step::restore ? restore(stop) : std::nullopt;
    } catch (const Error&) {
        return std::nullopt;
    }

    /// Writes the record of a new run, if one is due or requested. Otherwise it restores a lost record. Throws `Error`.
    /// REQUIRES: `lock` is the guard of the job's lock, and `stop` is the work's token.
    [[nodiscard]] Claim claim_run(const LockGuard& lock, const std::stop_token& stop) {
        KUNCI_ASSERT(is_lock_of_job(lock));
        const LockLabel label = label_of(lock.token().token());
        const Step step = step_without_record(&lock, stop);
        if (step == Step::restore) return {.time_left = restore(stop)};
        const TimePoint asked_at = locks_.now();
        try {
            if (!write(label, stop)) return {};
        } catch (const LockAcquisitionFailed& refusal) {
            if (may_have_left_orphan_) return {};
            return {.time_left = note_refusal(refusal, asked_at)};
        }
        // Any run serves a request. One that stayed would let a later loss of the record start another run.
        if (step == Step::run_on_request || read_request(stop) == Request::made) remove_request();
        due_at_ = saturating_add(asked_at, ttl_);
        label_ = label;
        return {.is_granted = true};
    }

  private:
    enum class Request : std::uint8_t { none, made, unknown };
    enum class Step : std::uint8_t { run, run_on_request, restore, unknown };

    /// `held()` cannot be asserted, since a lease can end at any moment. The work's token then stops the calls.
    [[nodiscard]] bool is_lock_of_job(const LockGuard& lock) const {
        return std::string{lock.token().key()}.append(next_run_suffix) ==
               std::string{engine_.key_prefix()}.append(key_);
    }

    [[nodiscard]] std::optional<LockHolders> read(const std::string& key, const std::stop_token& stop) const {
        std::error_code error;
        return engine_.holders(key, stop, &error);
    }

    /// It is one period at most. The record may be of a longer one, which may have been a mistake.
    [[nodiscard]] std::chrono::milliseconds time_until_due() const {
        const Duration left = saturating_until(locks_.now(), due_at_);
        return std::chrono::ceil<std::chrono::milliseconds>(std::min(left, ttl_));
    }

    /// What to do if there is no record. With the job's `lock`, that is never `unknown`, but it may throw `Error`.
    [[nodiscard]] Step step_without_record(const LockGuard* lock, const std::stop_token& stop) {
        if (time_until_due() < shortest_period) return Step::run;
        Request request = read_request(stop);
        if (request == Request::unknown && lock != nullptr) request = find_request(*lock, stop);
        if (request == Request::unknown) return Step::unknown;
        return request == Request::made ? Step::run_on_request : Step::restore;
    }

    /// Returns the time left of the record, if that is known. Throws `Error`.
    [[nodiscard]] std::optional<std::chrono::milliseconds> restore(const std::stop_token& stop) {
        const TimePoint asked_at = locks_.now();
        const std::chrono::milliseconds left = time_until_due();
        if (left < shortest_period) return left;
        try {
            static_cast<void>(locks_.acquire(key_, {.ttl = left, .cancel = stop, .label = label_}));
        } catch (const LockAcquisitionFailed& refusal) {
            return note_refusal(refusal, asked_at);
        }
        due_at_ = std::min(due_at_, saturating_add(asked_at, left));
        return left;
    }

    /// Returns the time left of the record that is in the way, if that is known.
    [[nodiscard]] std::optional<std::chrono::milliseconds> note_refusal(const LockAcquisitionFailed& refusal,
                                                                        TimePoint asked_at) {
        const std::optional<std::chrono::milliseconds> left = refusal.holder_ttl();
        if (left) due_at_ = saturating_add(asked_at, TimeSpan{*left});
        return left;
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

    [[nodiscard]] Request read_request(const std::stop_token& stop) const {
        const std::optional<LockHolders> key = read(request_, stop);
        if (!key) return Request::unknown;
        const bool is_made = !key->list.empty() && key->list.front().label == label_of(run_request_token);
        return is_made ? Request::made : Request::none;
    }

    /// For a server without scripts, which shows no holders: it tries the key. Throws `Error`.
    /// It needs the job's `lock`, so that no other try is mistaken for a request.
    [[nodiscard]] Request find_request(const LockGuard& lock, const std::stop_token& stop) try {
        KUNCI_ASSERT(is_lock_of_job(lock));
        const bool was_free = locks_.try_lock(request_, {.ttl = lock_ttl_, .cancel = stop}).was_free();
        return was_free ? Request::none : Request::made;
    } catch (const Error& error) {
        if (error.errc() != Errc::acl_denied) throw;
        return Request::none;
    }

    void request_run(const std::stop_token& stop) {
        std::error_code error;
        static_cast<void>(locks_.try_acquire(request_,
                                             {.ttl = std::min(ttl_, Duration{ttl_of_run_request}),
                                              .cancel = stop,
                                              .label = label_of(run_request_token)},
                                             error));
        may_have_left_orphan_ = error && error != Errc::acl_denied;
    }

    /// If that fails, the request only lets one loss of the record start a run.
    void remove_request() {
        std::error_code error;
        LockToken request{std::string{engine_.key_prefix()}.append(request_), run_request_token};
        static_cast<void>(locks_.release(request, error));
    }

    LockOperations& locks_;
    Engine& engine_;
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
