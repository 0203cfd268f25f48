#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>
#include <kunci/testing/command_table.hpp>
#include <kunci/testing/keyspace.hpp>
#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/rules.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

namespace kunci::testing::detail {

/// Returns the first argument of a script behind its keys. Empty for another command.
[[nodiscard]] inline std::string_view token_in(const Command& command) {
    const auto arguments = command.arguments();
    const auto keys = arguments[0].starts_with("EVAL") ? to_integer(arguments[2]) : std::nullopt;
    return keys ? arguments.at(static_cast<std::size_t>(3 + *keys)) : std::string_view{};
}

/// Whether `command` releases a token, or takes a waiter out of the queue.
[[nodiscard]] inline bool is_release(const Command& command) {
    if (!command.is_urgent()) return false;
    const std::string_view script = command.arguments()[1];
    return scripts::release.is_named_by(script) || scripts::hand_over.is_named_by(script) ||
           scripts::shared_release.is_named_by(script);
}

/// Detects ghosts. A ghost is a key or a member of a group that a late command created after its tenure
/// ended, and that the client left to expire although it could have released it. The check runs only after the
/// faults have stopped, because a fault could delay the release too.
class Ghosts final : public Network::Observer {
  public:
    Ghosts(Timeline& timeline, Rules& rules, const World& world)
        : timeline_{timeline}, rules_{rules}, world_{world} {}

    void begin() { is_calm_ = true; }
    /// Stops the check. The clients are shutting down and will send no more releases.
    void end() { is_calm_ = false; }

  private:
    /// Returns the time that a client gets to remove a ghost. It retries a release after at most one
    /// operation timeout plus a backoff. The retry then has to reach the server.
    [[nodiscard]] Duration grace_period() const {
        return 4 * (world_.client.operation_timeout.value() + world_.longest_latency);
    }

    /// Returns a release time so early that the client is no longer expected to retry.
    [[nodiscard]] Duration long_ago() const { return -world_.lock.ttl.value(); }

    struct Release {
        Duration since;
        const Threads::Machine* by;
    };

    void on_sent(const Network::Link& link, const Command& command) override {
        if (!is_release(command)) return;
        const std::string_view token = token_in(command);
        if (scripts::is_name_of_waiter(token)) return;  // a reservation is short-lived anyway
        if (released_.contains(token)) return;
        // A client that was paused until just now may have started this release long ago.
        const Duration paused_until = link.machine->paused_until;
        const bool comes_late = paused_until > Duration::zero() &&
                                timeline_.now() < paused_until + world_.client.operation_timeout.value();
        released_.emplace(token, Release{comes_late ? long_ago() : timeline_.now(), link.machine});
    }

    void on_executed(const Network::Message& message) override {
        if (!is_calm_ && !message.is_copy) return;
        if (world_.likelihoods.moved_name > 0) return;  // a release may have gone to the wrong server
        const std::string_view key = message.command.routing_key();
        const Keyspace::Entry* entry = key.empty() ? nullptr : message.link->server->find(key);
        if (entry == nullptr) return;
        if (const auto* token = std::get_if<std::string>(&entry->value))
            return look_at(message, *token, message.is_copy);
        if (!entry->is_sorted_set) return;
        for (const auto& [member, score] : std::get<Keyspace::Hash>(entry->value))
            look_at(message, member, message.is_copy && member == token_in(message.command));
    }

    /// `token`: what `message` has found or left under its key.
    void look_at(const Network::Message& message, const std::string& token, bool may_be_of_copy) {
        // The client cannot know about a duplicated command, so a key that it creates is left to expire.
        if (may_be_of_copy) released_.insert_or_assign(token, Release{long_ago(), message.link->machine});
        const auto release = released_.find(token);
        if (release == released_.end() || !is_still_retried(release->second)) return;
        const std::string key{message.command.routing_key()};
        const auto end = message.link->server->end_of(key, token);
        if (!end) return;
        timeline_.plan(timeline_.now() + grace_period(),
                       [this, link = message.link, epoch = message.epoch, key, end, release] {
                           const bool is_the_same = link->server->end_of(key, release->first) == end;
                           if (!is_calm_ || !is_the_same || release->second.since < Duration::zero()) return;
                           if (is_due_to_failover(*link->server, epoch, key, release->first)) return;
                           rules_.breaks("ghost", "client " + std::to_string(release->second.by->number) +
                                                      " has long released what locks others out at server " +
                                                      std::to_string(link->server_number));
                       });
    }

    /// Returns true if a failover may have lost the release of `token`, or has kept it from the server.
    /// `epoch`: of the master that executed the late command.
    [[nodiscard]] static bool is_due_to_failover(const SimulatedServer& server, std::size_t epoch,
                                                 std::string_view key, std::string_view token) {
        return !server.is_up() || server.failovers() != epoch || server.has_inherited(key, token);
    }

    /// Returns true if the client must still clean up after late commands. It does that for one TTL after the
    /// release, unless it is paused.
    [[nodiscard]] bool is_still_retried(const Release& release) const {
        return timeline_.now() + grace_period() <= release.since + world_.lock.ttl.value() &&
               release.by->paused_until <= timeline_.now();
    }

    Timeline& timeline_;
    Rules& rules_;
    const World& world_;
    std::map<std::string, Release, std::less<>> released_;  // by token
    bool is_calm_ = false;
};

}  // namespace kunci::testing::detail
