#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>
#include <vector>

namespace kunci::protocol {

/// No server gets heartbeats more often than this.
inline constexpr Duration shortest_heartbeat_interval = std::chrono::seconds{1};

/// The longest that a guard with this `ttl` lets its server go unchecked.
[[nodiscard]] constexpr Duration heartbeat_interval(Duration ttl) {
    return (std::max)(ttl / 30, shortest_heartbeat_interval);
}

/// Decides which guards of a client get a heartbeat, and when. It uses no clock, thread or socket. Not thread-safe.
///
/// A server that loses its data loses all keys that it had then. So one guard can test it for all, if its key is old
/// enough. The heartbeat goes to the guard whose key was confirmed longest ago: if any key has gone that way, that one
/// has. A regular refresh of an old key does as well, so a client with many guards needs few heartbeats.
///
/// When a key is missing, all guards of its server get a heartbeat. That is a **sweep**.
///
/// A shard is a master of a cluster. Any other client has one shard: a guard of a Redlock asks all its servers.
class HeartbeatPlan {
  public:
    /// A guard that holds its lock, and may still be refreshed.
    struct Guard {
        const void* id = nullptr;
        std::size_t shard = 0;
        Duration ttl{0};
        TimePoint acquired_at;
        TimePoint confirmed_at;  ///< When its last successful request was sent.
    };

    /// Call after a refresh has succeeded.
    void note_refresh(const Guard& guard) {
        Shard& shard = shard_at(guard.shard);
        if (guard.acquired_at <= shard.checked_at)
            shard.checked_at = (std::max)(shard.checked_at, guard.confirmed_at);
    }

    /// Call when a key is missing that was last confirmed at `confirmed_at`. Returns true if a review is due now.
    ///
    /// What a sweep finds causes no further one. Nor does what is found right after `new_server_at`, since a new server
    /// makes the client refresh all its guards anyway.
    [[nodiscard]] bool note_missing(std::size_t index, TimePoint confirmed_at, TimePoint new_server_at,
                                    TimePoint now) {
        Shard& shard = shard_at(index);
        const auto is_found_by = [&](TimePoint began_at, TimePoint ended_at) {
            return confirmed_at < began_at && now < saturating_add(ended_at, time_for_replies);
        };
        if (is_found_by(shard.swept_at, last_sweep_ends_at_) || is_found_by(new_server_at, new_server_at))
            return false;
        return !std::exchange(shard.wants_sweep, true);
    }

    /// Call when a sweep has begun, with the time of its last poll.
    void note_end_of_sweep(TimePoint at) { last_sweep_ends_at_ = at; }

    // ---- a review: `begin_review`, `consider` for the guards, and `end_review` --------------------------

    /// `shards`: how many there are.
    void begin_review(std::size_t shards) {
        for (Shard& each : shards_) each.review = {};
        considered_ = 0;
        shards_without_old_key_ = shards;
    }

    /// Returns false if the review needs no more guards. Pass those first whose leases end first.
    [[nodiscard]] bool consider(const Guard& guard) {
        Shard& shard = shard_at(guard.shard);
        Review& review = shard.review;
        const bool had_old_key = review.oldest != nullptr && review.confirmed_at <= shard.checked_at;
        if (guard.confirmed_at < review.confirmed_at) {
            review.oldest = guard.id;
            review.confirmed_at = guard.confirmed_at;
        }
        const Duration interval = heartbeat_interval(guard.ttl);
        const TimePoint due_at = saturating_add((std::max)(shard.checked_at, guard.confirmed_at), interval);
        review.due_at = (std::min)(review.due_at, due_at);
        review.interval = (std::min)(review.interval, interval);
        if (!had_old_key && guard.confirmed_at <= shard.checked_at && shards_without_old_key_ != 0)
            --shards_without_old_key_;
        return ++considered_ < enough_guards || shards_without_old_key_ != 0;
    }

    struct Result {
        TimePoint next_review_at = (TimePoint::max)();  ///< Unless a guard comes, or a key is missing.
        bool sweeps = false;                            ///< The caller must poll all guards soon.
    };
    /// Calls `choose(id)` for each guard that gets a heartbeat. The caller must poll those now.
    template <typename Choose>
    [[nodiscard]] Result end_review(TimePoint now, Choose choose) {
        Result result;
        for (Shard& shard : shards_) {
            TimePoint next = shard.review.due_at;
            shard.chosen = nullptr;
            if (next <= now) {
                shard.chosen = shard.review.oldest;
                shard.checked_at = now;
                next = saturating_add(now, shard.review.interval);
                choose(shard.chosen);
            }
            next = (std::max)(next, now + shortest_review_pause);
            const TimePoint may_sweep_at = saturating_add(shard.swept_at, shortest_heartbeat_interval);
            if (shard.wants_sweep && now >= may_sweep_at) {
                shard.wants_sweep = false;
                shard.swept_at = now;
                result.sweeps = true;
            }
            if (shard.wants_sweep) next = (std::min)(next, may_sweep_at);
            result.next_review_at = (std::min)(result.next_review_at, next);
        }
        return result;
    }

    /// Call when a guard is polled. It gets a heartbeat if its last request was sent before the returned time.
    [[nodiscard]] TimePoint take_heartbeat(const void* id, std::size_t index, TimePoint now) {
        if (index >= shards_.size()) return (TimePoint::min)();
        Shard& shard = shards_[index];
        if (shard.chosen == id) {
            shard.chosen = nullptr;
            return now;
        }
        return shard.swept_at;
    }

    /// A heartbeat may be this late. Otherwise each guard that is almost old enough for one could cost a review.
    static constexpr Duration shortest_review_pause = std::chrono::milliseconds{50};

  private:
    /// A review of very many guards ends after this many, once each shard has one that is old enough.
    static constexpr std::size_t enough_guards = 256;

    /// After its last poll, a sweep is over by then. It is less than a heartbeat, so that the next one can start a sweep.
    static constexpr Duration time_for_replies = std::chrono::milliseconds{500};

    /// What a review has found among the guards of one shard.
    struct Review {
        const void* oldest = nullptr;
        TimePoint confirmed_at = (TimePoint::max)();  // of `oldest`
        TimePoint due_at = (TimePoint::max)();
        Duration interval = (Duration::max)();
    };

    struct Shard {
        TimePoint checked_at =
            (TimePoint::min)();  // a loss of all keys before then is known, or being asked for
        TimePoint swept_at = (TimePoint::min)();
        bool wants_sweep = false;
        const void* chosen = nullptr;  // only compared, since that guard may be gone
        Review review;
    };

    [[nodiscard]] Shard& shard_at(std::size_t index) {
        if (index >= shards_.size()) shards_.resize(index + 1);
        return shards_[index];
    }

    std::vector<Shard> shards_;
    TimePoint last_sweep_ends_at_ = (TimePoint::min)();
    std::size_t considered_ = 0;
    std::size_t shards_without_old_key_ = 0;
};

}  // namespace kunci::protocol
