#pragma once

#include <kunci/detail/printable.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail {

/// The keys of one `lock_all`, sorted by their bytes and without duplicates. All callers wait in this one order, so
/// they cannot deadlock.
class SortedKeys {
  public:
    static constexpr std::size_t most = 10'000;

    /// Throws `std::invalid_argument` for no key or too many, and whatever `client.validate` throws for one of them.
    template <typename Client>
    SortedKeys(std::vector<std::string> keys, const LockOptions& options, const Client& client)
        : keys_{std::move(keys)} {
        std::sort(keys_.begin(), keys_.end());
        keys_.erase(std::unique(keys_.begin(), keys_.end()), keys_.end());
        if (keys_.empty() || keys_.size() > most) {
            throw std::invalid_argument("kunci: lock_all takes from 1 to " + std::to_string(most) +
                                        " different keys, but got " + std::to_string(keys_.size()));
        }
        for (const std::string& each : keys_) client.validate(each, options);
    }

    [[nodiscard]] std::size_t size() const { return keys_.size(); }
    [[nodiscard]] const std::string& operator[](std::size_t index) const { return keys_[index]; }

    /// Throws `std::invalid_argument` if `key` is not one of them.
    [[nodiscard]] std::size_t index_of(std::string_view key) const {
        const auto found = std::lower_bound(keys_.begin(), keys_.end(), key);
        if (found == keys_.end() || *found != key)
            throw std::invalid_argument("kunci: " + printable(key) + " is not a key of this guard");
        return static_cast<std::size_t>(found - keys_.begin());
    }

  private:
    std::vector<std::string> keys_;
};

/// How many keys to send together, after `last` keys `took` so long. Even on a link whose time grows with each key,
/// they need only half of `timeout`.
[[nodiscard]] inline std::size_t next_batch_size(std::size_t last, Duration took, Duration timeout) {
    constexpr std::size_t growth = 16;
    constexpr std::size_t most = 1024;
    const Duration each = (std::max)(took / static_cast<Duration::rep>(last), Duration{1});
    const auto limit = static_cast<Duration::rep>((std::min)(growth * last, most));
    return static_cast<std::size_t>(std::clamp<Duration::rep>(timeout / 2 / each, 1, limit));
}

/// Decides the steps of a `lock_all`, for both clients. It uses no clock, thread or socket.
///
/// The driver acquires `key()` with `options_at()`, and reports the grant. If an acquire fails, the call fails in the
/// same way. After any failure, the driver withdraws what it has taken.
class KeyWalk {
  public:
    enum class Step {
        acquire,      ///< Acquire `key()`.
        succeed,      ///< All keys are held.
        begin_again,  ///< A key was lost. Withdraw all, and acquire `key()`.
        fail,         ///< A key was lost, and the time is over. Fail with `loss()`.
    };

    /// `keys` must outlive this.
    KeyWalk(const SortedKeys& keys, LockOptions options, TimePoint now)
        : keys_{keys},
          options_{std::move(options)},
          ends_at_{saturating_add(now, (std::max)(options_.wait_timeout.value(), Duration::zero()))} {}

    [[nodiscard]] const std::string& key() const { return keys_[index_]; }

    /// The caller's options, with the rest of the one wait. Once that is over, each key still gets one try.
    [[nodiscard]] LockOptions options_at(TimePoint now) const {
        LockOptions options = options_;
        if (ends_at_ != (TimePoint::max)())
            options.wait_timeout = now < ends_at_ ? saturating_until(now, ends_at_) : Duration::zero();
        return options;
    }

    /// `is_held(index)` says whether an acquired key is still held. It is asked only after the last grant.
    template <typename IsHeld>
    [[nodiscard]] Step after_grant(TimePoint now, IsHeld is_held) {
        if (++index_ < keys_.size()) return Step::acquire;
        index_ = 0;
        while (lost_ < keys_.size() && is_held(lost_)) ++lost_;
        if (lost_ == keys_.size()) return Step::succeed;
        if (now >= ends_at_) return Step::fail;
        lost_ = 0;
        return Step::begin_again;
    }

    /// REQUIRES: the last step was `Step::fail`.
    [[nodiscard]] LeaseLost loss() const {
        return LeaseLost{"kunci: lost " + printable(keys_[lost_]) + " before all keys were acquired"};
    }

  private:
    const SortedKeys& keys_;
    const LockOptions options_;
    const TimePoint ends_at_;
    std::size_t index_ = 0;
    std::size_t lost_ = 0;
};

/// The earliest `valid_until()` among pointers to tenures.
template <typename Tenures>
[[nodiscard]] TimePoint valid_until_of_all(const Tenures& tenures) {
    TimePoint earliest = (TimePoint::max)();
    for (const auto& each : tenures) earliest = (std::min)(earliest, each->valid_until());
    return earliest;
}

/// The time for which all of `tenures` are held. It calls `now()` last, because asking many of them takes time.
template <typename Tenures, typename Now>
[[nodiscard]] Duration remaining_of_all(const Tenures& tenures, Now now) {
    for (;;) {
        for (const auto& each : tenures) {
            if (each->remaining() <= Duration::zero()) return Duration::zero();
        }
        const TimePoint end = valid_until_of_all(tenures);
        if (const TimePoint at = now(); at < end) return saturating_until(at, end);
        // A lease has just ended, or has just been refreshed. Only its tenure knows which.
    }
}

}  // namespace kunci::detail
