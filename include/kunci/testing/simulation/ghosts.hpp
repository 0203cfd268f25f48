#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/testing/keyspace.hpp>
#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/rules.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <map>
#include <string>
#include <string_view>
#include <variant>

namespace kunci::testing::detail {

/// Looks out for keys that nobody has any more, and that their client leaves to the TTL though he could have given them back: the
/// command that made them was late. Only while nothing goes wrong, since a release can be late, too.
class Ghosts final : public Network::Observer {
  public:
    Ghosts(Timeline& timeline, Rules& rules, const World& world)
        : timeline_{timeline}, rules_{rules}, world_{world} {}

    void begin() { is_calm_ = true; }
    /// The clients are gone, and nobody gives anything back any more.
    void end() { is_calm_ = false; }

  private:
    /// A release is repeated after an operation timeout at the most, with a rest, and has to arrive.
    [[nodiscard]] Duration patience() const {
        return 4 * (world_.client.operation_timeout.value() + world_.longest_latency);
    }

    /// So long that nobody cares any more.
    [[nodiscard]] Duration long_ago() const { return -world_.lock.ttl.value(); }

    struct Release {
        Duration since;
        const Threads::Machine* by;
    };

    void on_sent(const Network::Link& link, const Command& command) override {
        if (!command.is_urgent()) return;
        const auto arguments = command.arguments();
        if (arguments[1] != scripts::release.sha1 && arguments[1] != scripts::release.text) return;
        const std::string_view token = arguments[4];
        if (released_.find(token) != released_.end()) return;
        // Whoever was paused until now may have wanted this long ago.
        const Duration paused_until = link.machine->paused_until;
        const bool comes_late = paused_until > Duration::zero() &&
                                timeline_.now() < paused_until + world_.client.operation_timeout.value();
        released_.emplace(token, Release{comes_late ? long_ago() : timeline_.now(), link.machine});
    }

    void on_executed(const Network::Letter& letter) override {
        if (!is_calm_ && !letter.is_copy) return;
        if (world_.likelihoods.moved_name > 0) return;  // a release may have gone to the wrong server
        const std::string_view key = letter.command.routing_key();
        const Keyspace::Entry* entry = key.empty() ? nullptr : letter.link->server->find(key);
        const auto* token = entry == nullptr ? nullptr : std::get_if<std::string>(&entry->value);
        if (token == nullptr) return;
        // Nobody can know of a second copy, so what that makes is left to its TTL.
        if (letter.is_copy) released_.insert_or_assign(*token, Release{long_ago(), letter.link->machine});
        const auto release = released_.find(*token);
        if (release == released_.end() || !is_cared_for(release->second)) return;
        timeline_.plan(timeline_.now() + patience(),
                       [this, link = letter.link, key = std::string{key}, before = *entry, release] {
                           const Keyspace::Entry* now = link->server->find(key);
                           const bool is_the_same = now != nullptr && now->value == before.value &&
                                                    now->expires_at == before.expires_at;
                           if (!is_calm_ || !is_the_same || release->second.since < Duration::zero()) return;
                           rules_.breaks("ghost", "client " + std::to_string(release->second.by->number) +
                                                      " has long released what locks others out at server " +
                                                      std::to_string(link->server_number));
                       });
    }

    /// For one TTL a client cares for what may come late, if it is not paused.
    [[nodiscard]] bool is_cared_for(const Release& release) const {
        return timeline_.now() + patience() <= release.since + world_.lock.ttl.value() &&
               release.by->paused_until <= timeline_.now();
    }

    Timeline& timeline_;
    Rules& rules_;
    const World& world_;
    std::map<std::string, Release, std::less<>> released_;  // by their tokens
    bool is_calm_ = false;
};

}  // namespace kunci::testing::detail
