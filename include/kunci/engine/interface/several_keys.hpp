#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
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
    const Duration each = std::max(took / static_cast<Duration::rep>(last), Duration{1});
    const auto limit = static_cast<Duration::rep>(std::min(growth * last, most));
    return static_cast<std::size_t>(std::clamp<Duration::rep>(timeout / 2 / each, 1, limit));
}

/// Decides the steps of a `lock_all`, for both clients. It uses no clock, thread or socket.
///
/// The driver tries all keys of `batch()` at once. If that is empty, it acquires `key()` alone, with `options_at()`. It
/// reports the result, and withdraws all but the first `taken()` keys. So it never waits while it keeps a later key.
/// After a failure of the call, it withdraws all.
class KeyWalk {
  public:
    enum class Step {
        acquire,      ///< Go on with `batch()` or `key()`.
        succeed,      ///< All keys are held.
        begin_again,  ///< A key was lost. Withdraw all, and acquire `key()`.
        fail,         ///< A key was lost, and the time is over. Fail with `loss()`.
    };

    /// `keys` must outlive this. `timeout`: for one command.
    KeyWalk(const SortedKeys& keys, LockOptions options, TimePoint now, Duration timeout = {})
        : keys_{keys},
          options_{std::move(options)},
          began_at_{now},
          planned_end_{saturating_add(now, std::max(options_.wait_timeout.value(), Duration::zero()))},
          timeout_{timeout},
          step_began_{now} {}

    [[nodiscard]] std::size_t taken() const { return index_; }
    [[nodiscard]] const std::string& key() const { return keys_[index_]; }
    [[nodiscard]] std::span<const std::string> batch() const { return {&key(), size_ > 1 ? size_ : 0}; }
    /// What a key has taken in the last step with a grant. That may include a wait, so the link is at least as fast.
    [[nodiscard]] Duration time_per_key() const { return time_per_key_; }

    /// The caller's options, with the rest of the one wait. Once that is over, each key still gets one try.
    [[nodiscard]] LockOptions options_at(TimePoint now) const {
        LockOptions options = options_;
        if (ends_at_ != TimePoint::max())
            options.wait_timeout = now < ends_at_ ? saturating_until(now, ends_at_) : Duration::zero();
        return options;
    }

    /// Whether to acquire `key()` again after `error`, since the end of the wait may have cut its first try short.
    /// Otherwise the call fails in the same way.
    [[nodiscard]] bool tries_again(std::error_code error, TimePoint now) {
        const TimePoint began = std::exchange(step_began_, now);
        return error && error != Errc::lock_held && error != Errc::cancelled && began < ends_at_ &&
               ends_at_ <= now && now - began < timeout_;
    }

    /// Call before `after_grant`. See `end_of_wait`.
    void note_put_off(TimePoint until) { ends_at_ = end_of_wait(began_at_, planned_end_, until); }

    /// `granted`: how many keys in a row, from `key()` on. `is_held(index)` says whether an acquired key is still held.
    /// It is asked only after the last grant.
    template <typename IsHeld>
    [[nodiscard]] Step after_grant(TimePoint now, IsHeld is_held, std::size_t granted = 1) {
        const Duration took = now - std::exchange(step_began_, now);
        const Duration time = std::min(timeout_, options_.ttl.value() / 4);  // a batch delays refreshes
        const bool may_batch = (keys_.size() > few || now < ends_at_) && granted == size_;
        const std::size_t next = may_batch ? next_batch_size(size_, took, time) : 1;
        if (granted > 0) time_per_key_ = took / static_cast<Duration::rep>(granted);
        index_ += granted;
        spare_tries_ = spare_tries_ + granted - (size_ - granted);
        size_ = std::max<std::size_t>(std::min({next, spare_tries_, keys_.size() - index_}), 1);
        if (index_ < keys_.size()) return Step::acquire;
        index_ = 0;
        while (lost_ < keys_.size() && is_held(lost_)) ++lost_;
        if (lost_ == keys_.size()) return Step::succeed;
        if (now >= ends_at_) return Step::fail;
        lost_ = 0;
        return Step::begin_again;
    }

    /// REQUIRES: the last step was `Step::fail`.
    [[nodiscard]] LeaseLost loss() const {
        KUNCI_ASSERT(lost_ < keys_.size());
        return LeaseLost{"kunci: lost " + printable(keys_[lost_]) + " before all keys were acquired"};
    }

  private:
    // Without a wait, so many keys go one by one. A batch takes keys behind a busy one, so two tries could both fail.
    static constexpr std::size_t few = 8;

    const SortedKeys& keys_;
    const LockOptions options_;
    const TimePoint began_at_;
    const TimePoint planned_end_;
    TimePoint ends_at_ = planned_end_;
    const Duration timeout_;
    TimePoint step_began_;
    Duration time_per_key_ = Duration::max();
    std::size_t size_ = 1;  // the first key goes alone, so that it decides between callers with the same keys
    // How many tries batches may still make in vain. Each grant earns one, so that batches never stop growing.
    std::size_t spare_tries_ = keys_.size();
    std::size_t index_ = 0;
    std::size_t lost_ = 0;
};

/// The earliest `valid_until()` among pointers to tenures.
template <typename Tenures>
[[nodiscard]] TimePoint valid_until_of_all(const Tenures& tenures) {
    TimePoint earliest = TimePoint::max();
    for (const auto& each : tenures) earliest = std::min(earliest, each->valid_until());
    return earliest;
}

/// The first of `tenures` that was lost, or null.
template <typename Tenures>
[[nodiscard]] auto first_lost(const Tenures& tenures) -> decltype(tenures.front().get()) {
    for (const auto& each : tenures) {
        if (each->was_lost()) return each.get();
    }
    return nullptr;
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
