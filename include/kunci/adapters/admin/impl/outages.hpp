#pragma once

// Remembers which servers fail. A call of the admin takes many round trips, and each would otherwise wait for them.

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <map>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// Whether the next command would wait as well, for a timeout or for the backoff of the connection. After a lost
/// connection it would not: it gets a new connection at once.
[[nodiscard]] inline bool is_outage(const Outcome& outcome) {
    return !outcome.has_reply() && outcome.fault().code != Errc::connection_lost;
}

/// The first outage of each master within one call, by its server and its shard. The call does not ask it again.
using OutagesOfCall = std::map<std::pair<std::size_t, std::size_t>, Fault>;

/// The servers of a Redlock that have had an outage lately, also in earlier calls. Thread-safe.
class RecentOutages {
  public:
    /// `timeout`: for one command.
    RecentOutages(std::size_t servers, Duration timeout)
        : pause_{5 * protocol::background_timeout(timeout)}, servers_(servers) {}

    void note(std::size_t server, const Outcome& outcome, TimePoint now) {
        const std::lock_guard lock{mutex_};
        Server& state = servers_[server];
        state.is_failing = !outcome.has_reply() || is_refusal(outcome.reply());
        if (outcome.has_reply()) {
            state.left_out_until = TimePoint{};
        } else if (is_outage(outcome)) {
            state.left_out_until = saturating_add(now, pause_);
            state.fault = outcome.fault();
        }
    }

    /// Returns the fault of each server that is not to be asked. No server is left out unless those that work are a
    /// quorum.
    [[nodiscard]] std::vector<std::optional<Fault>> left_out(TimePoint now) const {
        const std::lock_guard lock{mutex_};
        std::vector<std::optional<Fault>> faults;
        std::size_t working = 0;
        for (const Server& each : servers_) {
            faults.push_back(now < each.left_out_until ? std::optional{each.fault} : std::nullopt);
            if (!faults.back() && !each.is_failing) ++working;
        }
        if (working < protocol::quorum_of(servers_.size())) faults.assign(servers_.size(), std::nullopt);
        return faults;
    }

  private:
    struct Server {
        bool is_failing = false;  ///< By its last outcome.
        TimePoint left_out_until = {};
        Fault fault = {};
    };

    /// Such as LOADING or NOAUTH.
    [[nodiscard]] static bool is_refusal(const Reply& reply) {
        return reply.is(Reply::Kind::error) &&
               not_executed_error(server_error_word(reply.text())).has_value();
    }

    const Duration pause_;
    mutable std::mutex mutex_;
    std::vector<Server> servers_;  // guarded by mutex_
};

}  // namespace kunci::detail::admin
