#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/settings_script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// What a client knows of the settings of its servers that cost locks. Decides when to ask for them, and what to say.
/// It uses no clock, thread or socket. Not thread-safe.
///
/// A server is a node of a Redlock, or a master of a cluster. Each is asked once, and again after a reconnect.
class ServerSettings {
  public:
    struct Warning {
        std::string address;
        std::string words;
    };

    explicit ServerSettings(double drift_factor = default_drift_factor) : drift_factor_{drift_factor} {}

    /// The question for `server`, to send just before `refresh`. Its answer is then known if that finds the key missing.
    [[nodiscard]] Request question(std::size_t server, const Request& refresh, std::uint64_t id) const {
        const auto make = [&]() -> Command {
            if (servers_.at(server).needs_plain_info) return Command{"INFO"}.make_urgent();
            Command command = scripts::call(scripts::eviction_policy, scripts::Form::text);
            command.add_key(refresh.command.routing_key()).make_urgent();
            return command;
        };
        return {refresh.node, id, Verb::probe, make, refresh.deadline, false};
    }

    /// Returns true if the caller must ask `server`, which has `key`, now. `new_server_at`: when a node may last have
    /// changed.
    [[nodiscard]] bool begin_asking(std::size_t server, std::string_view key, TimePoint new_server_at) {
        if (server >= servers_.size()) servers_.resize(server + 1);
        Server& asked = servers_[server];
        if (asked.is_being_asked || (asked.known_at && *asked.known_at >= new_server_at)) return false;
        asked.key = detail::printable(key);
        asked.is_being_asked = true;
        return true;
    }

    /// Of a client with so many `servers`, none must be asked unless a node changes at or after the returned time.
    [[nodiscard]] TimePoint all_known_at(std::size_t servers) const {
        TimePoint earliest = TimePoint::max();
        std::size_t known = 0;
        for (const Server& each : servers_) {
            if (!each.known_at) continue;
            earliest = std::min(earliest, *each.known_at);
            ++known;
        }
        return known >= servers ? earliest : TimePoint::min();
    }

    /// A question that was sent and got no reply is never repeated, in case it has broken the connection.
    void note_answer(std::size_t server, std::string address, const Outcome& outcome, TimePoint now) {
        Server& asked = servers_.at(server);
        asked.address = std::move(address);
        asked.is_being_asked = false;
        if (!outcome.has_reply()) {
            if (outcome.fault().delivery != Fault::Delivery::not_sent) asked.known_at = TimePoint::max();
            return;
        }
        const Reply& reply = outcome.reply();
        if (reply.is(Reply::Kind::error) && !interpret_any_error(reply.text()).permanent)
            return;  // as LOADING
        // Redis Cloud and Redis Software allow INFO only outside scripts, and evict by default.
        if (reply.is(Reply::Kind::integer) && !std::exchange(asked.needs_plain_info, true)) return;
        asked.known_at = now;
        const std::string_view policy = policy_in(reply, asked.needs_plain_info);
        const bool evicts = !policy.empty() && policy != "noeviction";
        asked.evicting_policy = evicts ? detail::printable(policy) : std::string{};
        if (!evicts || std::exchange(has_warned_of_eviction_, true)) return;
        warnings_.push_back(
            {asked.address, "the server of " + asked.key +
                                " may evict locks that are held: " + words_of_eviction(asked) +
                                "; set it to noeviction, or keep locks on a server that is no cache"});
    }

    /// `delay`: see `HeartbeatConnection`. Zero keeps what was known.
    void note_failover_delay(Duration delay) {
        if (delay > Duration::zero()) failover_delay_ = delay;
    }

    /// A guard with a shorter ttl must be passed to `warn_of_failover`.
    [[nodiscard]] Duration least_ttl_without_warning() const {
        return has_warned_of_failover_ ? Duration::zero() : least_ttl();
    }
    /// REQUIRES: the server was asked.
    void warn_of_failover(Duration ttl) {
        if (ttl >= least_ttl_without_warning()) return;
        KUNCI_ASSERT(!servers_.empty());
        warnings_.push_back({servers_.front().address,
                             "a failover may cost locks that are held: " + words_of_failover(ttl) +
                                 "; lower that setting, or use a ttl of " +
                                 in_ms(std::max(3 * length_of_failover(), least_ttl())) + " or more"});
        has_warned_of_failover_ = true;
    }

    /// Returns each warning once.
    [[nodiscard]] std::vector<Warning> take_warnings() { return std::exchange(warnings_, {}); }

    /// Returns the setting of `server` that may have caused a loss, or "". `last`: the verdict on the last refresh.
    [[nodiscard]] std::string likely_cause_of_loss(std::size_t server, const Verdict& last,
                                                   Duration ttl) const {
        if (!last.is_definite()) return ttl < least_ttl() ? words_of_failover(ttl) : "";
        const bool evicts = server < servers_.size() && !servers_[server].evicting_policy.empty();
        if (!evicts || last.answer != Verdict::Answer::no) return {};
        return "eviction, since " + words_of_eviction(servers_[server]);
    }

  private:
    struct Server {
        std::optional<TimePoint> known_at;  // max: it is never asked again
        bool is_being_asked = false;
        bool needs_plain_info = false;
        std::string address;
        std::string key;  // it tells the masters of a cluster apart, which have one address
        std::string evicting_policy;
    };

    /// Empty if there is none, or no memory limit. A hosted server may not tell its limit, but has one.
    [[nodiscard]] static std::string_view policy_in(const Reply& reply, bool is_plain_info) {
        if (!reply.is(Reply::Kind::string)) return {};
        if (!is_plain_info) return reply.text();
        if (info_field(reply.text(), "maxmemory") == "0") return {};
        return info_field(reply.text(), "maxmemory_policy").value_or("");
    }

    /// The guide advises a ttl of three times the result.
    [[nodiscard]] Duration length_of_failover() const { return failover_delay_ + times::sentinel_election; }

    /// The master may die just before a refresh, and the last retry may fail just before the failover ends. With the
    /// default allowance for drift, that leaves a little more than half of the ttl.
    [[nodiscard]] Duration least_ttl() const {
        if (failover_delay_ <= Duration::zero()) return Duration::zero();
        const LeaseTerms usual{.drift_factor = drift_factor_};
        const Duration survived = std::max(
            usual.validity() - usual.refresh_interval() - usual.refresh_retry_interval(), usual.ttl / 100);
        return length_of_failover() / 100 * (100 * usual.ttl / survived + 1);  // rounded up to a per cent
    }

    [[nodiscard]] static std::string in_ms(Duration time) {
        return std::to_string(std::chrono::ceil<std::chrono::milliseconds>(time).count()) + " ms";
    }
    [[nodiscard]] static std::string words_of_eviction(const Server& server) {
        return "maxmemory is set, and maxmemory-policy is " + server.evicting_policy;
    }
    [[nodiscard]] std::string words_of_failover(Duration ttl) const {
        return "the sentinels wait " + in_ms(failover_delay_) +
               " (down-after-milliseconds) before they replace a master, which is too long for a ttl of " +
               in_ms(ttl);
    }

    double drift_factor_;
    std::vector<Server> servers_;
    Duration failover_delay_{0};
    std::vector<Warning> warnings_;
    bool has_warned_of_eviction_ = false;
    bool has_warned_of_failover_ = false;
};

}  // namespace kunci::detail::protocol
