#pragma once

#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/refresh/refresh_plan.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string_view>

// A held lease needs little state between two refreshes. These types store that state compactly, so that many
// leases take little memory.

namespace kunci::detail::protocol {

/// The lock key and the token of a lease, in one allocation of exactly their size. A `lock_delay` stands behind them,
/// so that only the few locks that have one pay for it.
class LeaseName {
  public:
    LeaseName(std::string_view key, std::string_view token, Duration lock_delay)
        : bytes_{
              new char[key.size() + token.size() + (lock_delay != Duration::zero() ? sizeof lock_delay : 0)]},
          key_size_{static_cast<std::uint32_t>(key.size())},
          token_size_{static_cast<std::uint16_t>(token.size())},
          has_delay_{lock_delay != Duration::zero()} {
        std::memcpy(bytes_.get(), key.data(), key.size());
        std::memcpy(bytes_.get() + key.size(), token.data(), token.size());
        const Duration::rep count = lock_delay.count();
        if (has_delay_) std::memcpy(bytes_.get() + key.size() + token.size(), &count, sizeof count);
    }

    [[nodiscard]] std::string_view key() const noexcept { return {bytes_.get(), key_size_}; }
    [[nodiscard]] std::string_view token() const noexcept { return {bytes_.get() + key_size_, token_size_}; }
    [[nodiscard]] Duration lock_delay() const noexcept {
        Duration::rep count = 0;
        if (has_delay_) std::memcpy(&count, bytes_.get() + key_size_ + token_size_, sizeof count);
        return Duration{count};
    }

  private:
    std::unique_ptr<char[]> bytes_;
    std::uint32_t key_size_;    // at most max_key_length
    std::uint16_t token_size_;  // 32 digits and a label
    bool has_delay_;
};

/// The part of a lease's state that stays constant while the lease is held.
struct Grant {
    [[no_unique_address]] LeaseName name;
    bool hand_off : 1;  // both fit into the padding of the name
    bool was_queued : 1;
    Duration ttl;
    double drift_factor;
    Duration operation_timeout;
    TimePoint refresh_until;  ///< No refresh is sent from then on. `TimePoint::min()`: no auto-refresh.
    TimePoint taken_until;    ///< See `Lease::taken_until()`.
    FencingToken fencing_token;

    /// `refreshes`: the plan of the lease, which has begun.
    [[nodiscard]] static Grant of(std::string_view key, std::string_view token, const LeaseTerms& terms,
                                  const RefreshPlan& refreshes, TimePoint taken_until, FencingToken fencing) {
        return {.name = {key, token, terms.lock_delay},
                .hand_off = terms.hand_off,
                .was_queued = terms.was_queued,
                .ttl = terms.ttl,
                .drift_factor = terms.drift_factor,
                .operation_timeout = terms.operation_timeout,
                .refresh_until = terms.auto_refresh ? refreshes.until() : TimePoint::min(),
                .taken_until = taken_until,
                .fencing_token = fencing};
    }

    [[nodiscard]] Duration key_ttl() const { return ttl + name.lock_delay(); }
    [[nodiscard]] bool auto_refresh() const { return refresh_until != TimePoint::min(); }

    /// When the request was sent whose reply has made the key certain until `certain_until`.
    [[nodiscard]] TimePoint confirmed_at(TimePoint certain_until) const {
        return certain_until - validity(ttl, drift_factor);
    }

    /// The terms of a lease on one node. Terms that matter only for acquiring keep their defaults.
    [[nodiscard]] LeaseTerms terms() const {
        return {.ttl = ttl,
                .drift_factor = drift_factor,
                .operation_timeout = operation_timeout,
                .auto_refresh = auto_refresh(),
                .hand_off = hand_off,
                .was_queued = was_queued,
                .lock_delay = name.lock_delay()};
    }
};

/// The rest of the state of a lease on one node. It is enough only if the last command succeeded, and no
/// request but a `PlainRefresh` is in flight.
struct CompactLease {
    /// A jitter seed that differs for each lease and each refresh.
    [[nodiscard]] std::uint64_t seed(const Grant& grant) const {
        const std::string_view token = grant.name.token();
        std::uint64_t bytes = 0;
        std::memcpy(&bytes, token.data(), std::min(token.size(), sizeof bytes));
        return bytes + static_cast<std::uint64_t>(key.certain_until().time_since_epoch().count());
    }

    KeyRecord key;
    TimePoint refresh_at;  ///< `TimePoint::max()`: never.
};

}  // namespace kunci::detail::protocol
