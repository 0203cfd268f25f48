#pragma once

#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// Decides which guards of a client get a heartbeat, and when. It uses no clock, thread or socket. Not thread-safe.
///
/// A server that loses its data loses all keys that it had then. So one guard can test it for all, if its key is old
/// enough. The heartbeat goes to the key that was confirmed longest ago: if any key has gone that way, that one has.
/// Among many guards, that key's regular refresh is about due, and is sent in place of an extra one.
///
/// When a key is missing, all guards of its server get a heartbeat. That is a **sweep**.
///
/// A server is a node of a Redlock, or a master of a cluster. Each has a small number, and its own heartbeats.
class HeartbeatPlan {
  public:
    /// The key of a guard on one server. The guard holds its lock, and may still be refreshed.
    struct Key {
        const void* guard = nullptr;
        std::size_t server = 0;
        /// When the last successful request for it was sent. Without one, the time of the grant.
        TimePoint confirmed_at;
        /// The guard of a Redlock may lack its key on a server. Its heartbeat is then a claim. That proves nothing
        /// about the other keys, but finds out when the server is back.
        bool is_lacking = false;
    };

    /// Call when a key is missing that was last confirmed at `confirmed_at`. Returns true if a review is due now.
    ///
    /// What a sweep finds causes no further one. Nor does what is found right after `new_server_at`, since a new server
    /// makes the client refresh all its guards anyway.
    [[nodiscard]] bool note_missing(std::size_t index, TimePoint confirmed_at, TimePoint new_server_at,
                                    TimePoint now) {
        Server& server = server_at(index);
        const auto is_found_by = [&](TimePoint began_at, TimePoint ended_at) {
            return confirmed_at < began_at && now < saturating_add(ended_at, times::replies_of_sweep);
        };
        if (is_found_by(server.swept_at, server.sweep_ends_at) || is_found_by(new_server_at, new_server_at))
            return false;
        return !std::exchange(server.wants_sweep, true);
    }

    // ---- a review: `begin_review`, `consider` for the keys, and `end_review` ----------------------------

    /// `servers`: how many there are.
    void begin_review(std::size_t servers) {
        for (Server& each : servers_) each.review = {};
        considered_ = 0;
        undecided_servers_ = servers;
    }

    void consider(const Key& key) {
        Server& server = server_at(key.server);
        Review& review = server.review;
        if (review.oldest.guard == nullptr || is_better_test(key, review.oldest)) review.oldest = key;
        const TimePoint due_at =
            saturating_add(std::max(server.checked_at, key.confirmed_at), times::heartbeat_interval);
        review.due_at = std::min(review.due_at, due_at);
        ++considered_;
        const bool is_old = key.confirmed_at <= server.checked_at;
        if (is_old && !std::exchange(review.has_old_key, true) && undecided_servers_ != 0)
            --undecided_servers_;
    }

    /// Whether the review can do without the remaining guards. Pass those first whose leases end first.
    [[nodiscard]] bool has_seen_enough() const {
        return considered_ >= enough_keys && undecided_servers_ == 0;
    }

    /// Calls `choose(key)` for each key that gets a heartbeat. Calls `sweep(server)` for each server whose keys all get
    /// one; that returns when the last of them is due. Returns the time of the next review, unless a guard comes or a
    /// key is missing.
    template <typename Choose, typename Sweep>
    [[nodiscard]] TimePoint end_review(TimePoint now, Choose choose, Sweep sweep) {
        TimePoint next_review_at = TimePoint::max();
        for (std::size_t index = 0; index < servers_.size(); ++index) {
            Server& server = servers_[index];
            TimePoint next = server.review.due_at;
            if (next <= now) {
                choose(server.review.oldest);
                server.checked_at = now;
                next = saturating_add(now, times::heartbeat_interval);
            }
            next = std::max(next, now + times::shortest_review_pause);
            const TimePoint may_sweep_at = saturating_add(server.swept_at, times::heartbeat_interval);
            if (server.wants_sweep && now >= may_sweep_at) {
                server.sweep_ends_at = sweep(index);
                server.swept_at = server.checked_at = now;
                server.wants_sweep = false;
            }
            if (server.wants_sweep) next = std::min(next, may_sweep_at);
            next_review_at = std::min(next_review_at, next);
        }
        return next_review_at;
    }

  private:
    /// A review of very many guards ends after this many keys, once each server has one that is old enough.
    static constexpr std::size_t enough_keys = 256;

    /// What a review has found among the keys of one server.
    struct Review {
        Key oldest;
        bool has_old_key = false;
        TimePoint due_at = TimePoint::max();
    };

    struct Server {
        TimePoint checked_at = TimePoint::min();  // of the last heartbeat or sweep
        TimePoint swept_at = TimePoint::min();
        TimePoint sweep_ends_at = TimePoint::min();
        bool wants_sweep = false;
        Review review;
    };

    [[nodiscard]] static bool is_better_test(const Key& key, const Key& other) {
        if (key.is_lacking != other.is_lacking) return other.is_lacking;
        return key.confirmed_at < other.confirmed_at;
    }

    [[nodiscard]] Server& server_at(std::size_t index) {
        if (index >= servers_.size()) servers_.resize(index + 1);
        return servers_[index];
    }

    std::vector<Server> servers_;
    // Of the current review:
    std::size_t considered_ = 0;
    std::size_t undecided_servers_ = 0;  // those without an old key so far
};

}  // namespace kunci::detail::protocol
