#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/testing/model_redis.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

// The two sides of fencing tokens over a quorum as the library has them, in a form in which an exhaustive search can go through
// millions of states: what a lease does after certain answers, and what a server does with a certain command, is computed once.

namespace kunci::test {

namespace protocol = kunci::detail::protocol;

inline constexpr std::size_t search_nodes = 3;

/// All commands that the leases have sent, by number from 1.
class Commands {
  public:
    [[nodiscard]] std::uint8_t number_of(const Command& command) {
        const auto same = [&](const Command& other) { return other.wire() == command.wire(); };
        const auto found = std::ranges::find_if(all_, same);
        if (found != all_.end()) return static_cast<std::uint8_t>(found - all_.begin() + 1);
        all_.push_back(command);
        return static_cast<std::uint8_t>(all_.size());
    }
    [[nodiscard]] const Command& operator[](std::uint8_t number) const { return all_[number - 1U]; }

  private:
    std::vector<Command> all_;
};

/// What a client knows of a try to acquire: a real lease after some answers, and what it asks next. Its clock stands still: who
/// gives up may do so at any time.
class Knowledge {
  public:
    static constexpr std::uint8_t nothing = 0;
    static constexpr std::uint8_t refusal = 255;

    struct Ask {
        std::size_t node;
        std::uint8_t command;
    };

    explicit Knowledge(Commands& commands)
        : commands_{&commands}, lease_{LockKey{{}, "k"}, "mine", terms(), 0} {
        lease_.begin({.deadline = now + std::chrono::seconds{1}, .is_last = true});
        take_requests();
    }

    /// After this node's answer to what it was asked last.
    [[nodiscard]] const Knowledge& after(std::size_t node, const Reply& answer) const {
        const std::uint8_t heard = in_short(answer);
        auto& next = next_[{node, heard}];
        if (!next) next.reset(new Knowledge{*this, node, answer, heard});
        return *next;
    }

    /// What it asked when the last answer had come.
    [[nodiscard]] const std::vector<Ask>& asks() const { return asks_; }
    [[nodiscard]] bool awaits(std::size_t node) const { return awaited_[node] != 0; }
    /// The number that the node has given last, or one of the above.
    [[nodiscard]] std::uint8_t heard(std::size_t node) const { return heard_[node]; }
    [[nodiscard]] bool has_lock() const { return lease_.phase() == protocol::LeasePhase::held; }
    [[nodiscard]] std::uint8_t token() const {
        return static_cast<std::uint8_t>(lease_.fencing_token().value_or(0));
    }

  private:
    static constexpr TimePoint now{std::chrono::hours{1}};

    // What it proposes as a number is 0, so that numbers are counted: the hardest case, since no clock helps.
    [[nodiscard]] static protocol::LeaseTerms terms() {
        return {.nodes = search_nodes,
                .auto_refresh = false,
                .fencing = true,
                .time_of_day = -now.time_since_epoch()};
    }

    Knowledge(const Knowledge& before, std::size_t node, const Reply& answer, std::uint8_t heard)
        : commands_{before.commands_},
          lease_{before.lease_},
          awaited_{before.awaited_},
          heard_{before.heard_} {
        heard_[node] = heard;
        lease_.on_outcome(node, std::exchange(awaited_[node], 0), answer, now);
        take_requests();
        let_the_moment_pass();
    }

    // One that has the lock may wait a moment for the rest, whose answers do not change its token any more.
    void let_the_moment_pass() {
        protocol::Lease later = lease_;
        later.on_time(later.wake_at());
        if (later.phase() == protocol::LeasePhase::held) lease_ = std::move(later);
    }

    [[nodiscard]] static std::uint8_t in_short(const Reply& answer) {
        const auto& parts = answer.elements();
        return parts[0].integer() == 1 ? static_cast<std::uint8_t>(parts[2].integer()) : refusal;
    }

    void take_requests() {
        while (const auto request = lease_.next_request(now)) {
            awaited_[request->node] = request->id;
            asks_.push_back({request->node, commands_->number_of(request->command)});
        }
    }

    Commands* commands_;
    protocol::Lease lease_;
    std::vector<Ask> asks_;
    std::array<std::uint64_t, search_nodes> awaited_{};
    std::array<std::uint8_t, search_nodes> heard_{};
    mutable std::map<std::pair<std::size_t, std::uint8_t>, std::unique_ptr<Knowledge>> next_;
};

/// What the script of the library makes of a command, by the model server that the conformance suite holds against a real one.
class NodeScript {
  public:
    enum class Owner { nobody, who_asks, another };

    explicit NodeScript(const Commands& commands) : commands_{commands} {}

    /// `last`: the counter before; 0 if there is none.
    [[nodiscard]] const Reply& run(std::uint8_t command, Owner owner, std::uint8_t last) {
        auto& answer = answers_[{command, owner, last}];
        if (!answer) answer = execute(commands_[command], owner, last);
        return *answer;
    }

  private:
    [[nodiscard]] static Reply execute(const Command& command, Owner owner, std::uint8_t last) {
        // So early that a server's own clock does not raise a number either.
        constexpr testing::WallTime now = std::chrono::milliseconds{500};
        testing::ModelRedis redis;
        const auto ask = [&](std::vector<std::string_view> arguments) { redis.execute(arguments, now); };
        ask({"SCRIPT", "LOAD", kunci::detail::scripts::fenced_claim.text});
        if (owner != Owner::nobody)
            ask({"SET", command[3], owner == Owner::who_asks ? command[5] : std::string_view{"another"}});
        if (last != 0) ask({"SET", command[4], std::to_string(last)});
        return redis.execute(command, now);
    }

    const Commands& commands_;
    std::map<std::tuple<std::uint8_t, Owner, std::uint8_t>, std::optional<Reply>> answers_;
};

}  // namespace kunci::test
