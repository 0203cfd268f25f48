#pragma once

#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/impl/mutex_options.hpp>
#include <kunci/impl/waiting_thread.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_label.hpp>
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

/// Decides when a job of `run_every` runs, for one thread.
///
/// Each run begins by writing the job's *record*: a lock that lasts for the period, and that nobody releases. So the
/// server's expiry is the timer. Between two runs, no process holds a lock, and each only reads the record's time left.
class PeriodicJob {
  public:
    /// Throws `std::invalid_argument` if an argument is invalid.
    PeriodicJob(LockOperations& locks, std::string_view key, TimeSpan period, const LockOptions& options)
        : locks_{locks},
          record_{std::string{key}.append(next_run_suffix)},
          period_{period.value()},
          label_{options.label},
          cancel_{options.cancel},
          thread_{locks.clock(), key, options.cancel} {
        const auto refuse = [key](const char* why) {
            throw std::invalid_argument("kunci: run_every of " + printable(key) + ' ' + why);
        };
        if (!is_exclusive(options)) refuse("takes no shared or limit: its runs must not overlap");
        if (options.hold_at_least != TimeSpan{})
            refuse("takes no hold_at_least: the period keeps its runs apart");
        if (period_ < shortest_period || period_ > longest_ttl)
            refuse("needs a period from 10 ms to 100 years");
        locks_.validate(key, options);
        locks_.validate(record_, {.ttl = record_ttl()});
    }

    /// Returns true when a run may be due, and false once the job is cancelled.
    [[nodiscard]] bool sleep_until_due() {
        if (std::exchange(has_tried_in_vain_, true)) sleep((std::min)(period_ / 10, longest_pause));
        while (!cancel_.stop_requested()) {
            const std::optional<Duration> left = read_time_left();
            if (!left) return true;
            sleep(*left);
        }
        return false;
    }

    /// Writes the record, unless another process has been quicker. Returns true if the work is to run now. Throws an
    /// `Error` that waiting cannot cure. REQUIRES: this thread holds the job's lock, and `stop` is the work's token.
    [[nodiscard]] bool begin_run(const std::stop_token& stop) try {
        std::optional<LockToken> record =
            locks_.try_acquire(record_, {.ttl = record_ttl(), .cancel = stop, .label = label_});
        if (!record) return false;
        if (stop.stop_requested()) {
            static_cast<void>(locks_.release(*record));  // so that another process makes this run
            return false;
        }
        has_tried_in_vain_ = false;
        return true;
    } catch (const Error& error) {
        if (is_permanent(error.errc())) throw;
        return false;
    }

  private:
    static constexpr Duration shortest_period = std::chrono::milliseconds{10};
    static constexpr Duration longest_pause = std::chrono::seconds{1};
    /// A record can end early: an operator deletes it, or it is what a failed write has left for a moment.
    static constexpr std::chrono::milliseconds longest_sleep = std::chrono::minutes{1};
    /// Redis keeps a key during the millisecond in which its time left is 0.
    static constexpr std::chrono::milliseconds last_millisecond{1};

    /// Returns how long to sleep before the next read. Empty if there is no record, and after a failure: the wait for the
    /// job's lock then reports the failure, and knows whether it will pass.
    [[nodiscard]] std::optional<Duration> read_time_left() const {
        std::error_code error;
        const std::optional<LockHolders> record = locks_.holders(record_, error);
        if (!record || record->list.empty()) return std::nullopt;
        return (std::min)(record->list.front().time_left, longest_sleep - last_millisecond) +
               last_millisecond;
    }

    [[nodiscard]] Duration record_ttl() const { return period_ - last_millisecond; }

    void sleep(Duration time) { thread_.sleep_until(saturating_add(locks_.now(), time)); }

    LockOperations& locks_;
    const std::string record_;
    const Duration period_;
    const LockLabel label_;
    const std::stop_token cancel_;
    WaitingThread thread_;
    bool has_tried_in_vain_ = false;  // a run seemed due, and this thread did not begin it
};

}  // namespace kunci::detail
