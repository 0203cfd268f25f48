#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/testing/keyspace.hpp>
#include <kunci/testing/simulation/ghosts.hpp>
#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/rules.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>

namespace kunci::testing::detail {

/// Checks how callers come by their locks. After a claim ahead, a token gets into the key by the release of another
/// client, and a message tells of that. So a grant need not be the reply to the caller's last command. The rules:
/// - "one_tenure": no two calls get the same token.
/// - "grace": no call gets a lock from its only server in the grace after an empty restart.
/// - "old_receipt": no call gets a token that the server has refused since it was last in the key.
/// - "ghost": the token of a waiter that has left stays in the key only if a caller or a release has it. `Ghosts` takes
///   over from that release.
class Grants final : public Network::Observer {
  public:
    Grants(Timeline& timeline, Rules& rules, const World& world, const std::deque<SimulatedServer>& servers)
        : timeline_{timeline}, rules_{rules}, world_{world}, servers_{servers} {}

    /// Starts the checks. The workload must then `note` each grant.
    void begin() { is_active_ = true; }
    /// Stops them. The clients are shutting down and will send no more releases.
    void end() { is_active_ = false; }

    /// Call when an acquire has returned `grant`.
    void note(const LockToken& grant) {
        const std::string token{grant.token()};
        if (!granted_.insert(token).second) rules_.breaks("one_tenure", "a second call gets " + token);
        const SimulatedServer& server = servers_.front();
        if (servers_.size() == 1 && server.restart_grace() > Duration::zero() &&
            server.has_restarted_empty() && server.keeps(grant.key(), token, timeline_.now()))
            rules_.breaks("grace", "a call gets " + token + " from a server that has just restarted");
        const Claim* claim = claim_of(token);
        if (claim == nullptr || !claim->kept_at) return;
        ++ahead_;
        if (claim->refused_at > *claim->kept_at)
            rules_.breaks("old_receipt", "a call gets " + token + " after the server has refused it");
    }

    /// Returns the number of grants whose token has been in a claim ahead.
    [[nodiscard]] std::size_t ahead() const { return ahead_; }

  private:
    /// What has become of the token of a claim ahead.
    struct Claim {
        std::string key;
        std::string token;
        const Network::Link* link;
        std::size_t epoch = link->epoch();
        std::optional<Duration> kept_at = std::nullopt;  // when a command last left the token in the key
        Duration refused_at{
            0};  // the same for a poll or claim that did not, and whose reply the client has got
        std::optional<Duration> left_at =
            std::nullopt;       // set if its waiter has left, and no caller has used it since
        bool may_stay = false;  // its release was sent, or its poll was duplicated
    };

    /// Returns the token that `command` claims ahead, or an empty string. See `ClaimAhead::text`.
    [[nodiscard]] static std::string_view token_ahead_in(const Command& command) {
        const auto arguments = command.arguments();
        const std::size_t count = command.size();
        if (count < 4 || arguments[count - 3] != "claims" || !scripts::queue_up.is_named_by(arguments[1]))
            return {};
        const std::string_view text = arguments[count - 1];
        return text.substr(text.find(' ', text.find(' ') + 1) + 1);
    }

    /// `text`: a token, or the name of the waiter whose last claim ahead had it.
    [[nodiscard]] Claim* claim_of(std::string_view text) {
        const auto found = by_text_.find(text);
        return found == by_text_.end() ? nullptr : found->second;
    }

    void on_sent(const Network::Link& link, const Command& command) override {
        if (!is_active_) return;
        if (const std::string token{token_ahead_in(command)}; !token.empty()) {
            Claim*& claim = by_text_[token];
            if (claim == nullptr)
                claim = &claims_.emplace_back(Claim{std::string{command.routing_key()}, token, &link});
            by_text_[std::string{token_in(command)}] = claim;
            return;
        }
        Claim* const claim = claims_.empty() ? nullptr : claim_of(token_in(command));
        if (claim == nullptr) return;
        if (token_in(command) == claim->token) {
            claim->left_at.reset();
            claim->may_stay |= is_release(command);
        } else if (is_release(command)) {
            claim->left_at = timeline_.now();
            plan_check(*claim);
        }
    }

    void on_executed(const Network::Message& message) override {
        if (claims_.empty()) return;
        if (Claim* copied = message.is_copy ? claim_of(token_ahead_in(message.command)) : nullptr)
            copied->may_stay = true;
        const Keyspace::Entry* entry = message.master().find(message.command.routing_key());
        const auto* token = entry == nullptr ? nullptr : std::get_if<std::string>(&entry->value);
        Claim* const claim = token == nullptr ? nullptr : claim_of(*token);
        if (claim == nullptr || claim->token != *token) return;
        claim->kept_at = timeline_.now();
        if (claim->left_at) plan_check(*claim);
    }

    /// Only polls and claims have an array for a reply.
    void on_answered(const Network::Message& message) override {
        if (claims_.empty() || !message.reply->is(Reply::Kind::array)) return;
        if (Claim* claim = claim_of(token_in(message.command)))
            claim->refused_at = std::max(claim->refused_at, message.arrives);
    }

    /// A caller that goes on with the token may rest before its next claim.
    void plan_check(const Claim& claim) {
        const Duration patience =
            world_.lock.retry_interval.value() + world_.client.operation_timeout.value();
        timeline_.plan(timeline_.now() + patience, [this, &claim, left_at = claim.left_at] {
            if (!is_active_ || claim.left_at != left_at || claim.may_stay || granted_.contains(claim.token))
                return;
            const Network::Link& link = *claim.link;
            // A fault may hold the release back, and a new master may have a claim that the old one had dropped.
            const Duration hindered_until =
                std::max({link.machine->paused_until, link.troubled_at, link.cut_until, link.found_down_at});
            if (hindered_until >= *left_at || link.server->failovers() != claim.epoch) return;
            if (link.server->keeps(claim.key, claim.token, timeline_.now()))
                rules_.breaks("ghost", "client " + std::to_string(link.client) +
                                           " has left the queue, and its claim ahead locks others out");
        });
    }

    Timeline& timeline_;
    Rules& rules_;
    const World& world_;
    const std::deque<SimulatedServer>& servers_;
    std::set<std::string> granted_;
    std::deque<Claim> claims_;
    std::map<std::string, Claim*, std::less<>> by_text_;  // see `claim_of`
    std::size_t ahead_ = 0;
    bool is_active_ = false;
};

}  // namespace kunci::testing::detail
