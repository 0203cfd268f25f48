#pragma once

#include <kunci/testing/simulation/recovery.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::testing::detail {

/// Follows one guard of a Redlock, and tells the rules whether it had to survive the wipes of its servers.
///
/// A server is **unsettled** while the guard cannot be expected to have its key there: after a wipe, after a fault of
/// its link, and after another key was in the way. Without orphans, such a key is that of a rival, and excuses only a short
/// time. The guard must survive while the settled servers are a quorum.
class Exposure {
  public:
    /// The guard of `client` has had `token` under `key` from `since` on. It refreshes without end.
    struct Guard {
        std::size_t client;
        std::string_view key;
        std::string_view token;
        Duration since;
        Duration ttl;
    };

    /// All arguments, and the strings of `guard`, must outlive this.
    Exposure(const std::deque<SimulatedServer>& servers, const Recovery& recovery, const Guard& guard)
        : servers_{servers}, recovery_{recovery}, guard_{guard}, states_(servers.size()) {}

    /// Call after each event.
    void update(Duration now) {
        for (std::size_t i = 0; i < servers_.size(); ++i) look_at(servers_[i], states_[i], now);
        // Also before a wipe: a server that is down may have lost its data already.
        std::size_t settled = 0;
        for (std::size_t i = 0; i < servers_.size(); ++i) settled += now > settled_by(i) ? 1U : 0U;
        if (settled <= servers_.size() / 2) excuse(now);
    }

    /// Whether a wipe has taken one of the guard's keys, and nothing excuses a loss of the lock at `now`.
    [[nodiscard]] bool must_survive(Duration now) const {
        return wiped_at_ && now <= *wiped_at_ + guard_.ttl && now > excused_until_;
    }

  private:
    struct State {
        std::uint64_t changes = 0;  // of the server, at the last look
        std::size_t wipes = 0;
        std::optional<Duration> wiped_at;    // the last wipe that took the guard's key
        std::optional<Duration> blocked_at;  // when another key was last seen in the place of the guard's
        Duration lost_key_at{0};
        bool has_key = false;
    };

    void look_at(const SimulatedServer& server, State& state, Duration now) {
        if (std::exchange(state.changes, server.changes()) == server.changes()) return;
        if (std::exchange(state.wipes, server.wipes()) != server.wipes()) note_wipes(server, state, now);
        const bool had_key = std::exchange(state.has_key, server.keeps(guard_.key, guard_.token, now));
        if (had_key && !state.has_key) {
            state.lost_key_at = now;
            state.blocked_at.reset();
        }
        if (!state.has_key && server.find(guard_.key) != nullptr) state.blocked_at = now;
    }

    void note_wipes(const SimulatedServer& server, State& state, Duration now) {
        state.wiped_at = server.wiped_at(guard_.key, guard_.token, Duration::zero());
        if (!state.wiped_at) return;
        wiped_at_ = std::max(wiped_at_, state.wiped_at);
        if (*state.wiped_at <= recovery_.completed_by(guard_.since)) excuse(now);
    }

    [[nodiscard]] Duration settled_by(std::size_t server) const {
        const State& state = states_[server];
        Duration by = recovery_.retried_by(guard_.client, server, guard_.ttl);
        if (state.wiped_at) {
            const Duration since = std::max(*state.wiped_at, guard_.since);
            by = std::max(by, recovery_.restored_by(guard_.client, server, since, guard_.ttl));
        }
        if (!state.blocked_at) return by;
        const Duration lacks_since = std::max(state.lost_key_at, guard_.since);
        const Duration claimed_by = recovery_.claimed_again_by(lacks_since, *state.blocked_at, guard_.ttl);
        if (claimed_by <= by || recovery_.may_have_orphans) return std::max(by, claimed_by);
        const Duration claims_from = std::max(by, recovery_.completed_by(guard_.since));
        return std::min(claimed_by, claims_from + recovery_.longest_contention());
    }

    /// The loss may show only when the lease runs out.
    void excuse(Duration now) { excused_until_ = now + guard_.ttl; }

    const std::deque<SimulatedServer>& servers_;
    const Recovery& recovery_;
    Guard guard_;
    std::vector<State> states_;  // by server
    std::optional<Duration> wiped_at_;
    Duration excused_until_{0};
};

}  // namespace kunci::testing::detail
