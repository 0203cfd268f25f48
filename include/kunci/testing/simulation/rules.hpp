#pragma once

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/fencing_gate.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/testing/keyspace.hpp>
#include <kunci/testing/simulation/simulated_clock.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/testing/simulation/threads.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/trace.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace kunci::testing {

/// A rule that was broken in a simulation: a promise of the lock that did not hold.
struct BrokenRule {
    std::string name;  ///< The rule's short name, such as "containment", "fencing" or "liveness".
    std::string what;  ///< A description of what happened.
    Duration at{0};    ///< The true time since the start of the simulation.
};

namespace detail {

/// The invariants of a simulation, which must hold under all faults. They are checked after every event. The
/// checks use what no client or server knows: the true time, and the state of all machines at once.
class Rules {
  public:
    /// Checks one holder, from the return of its acquire to the start of its release.
    class Watch {
      public:
        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockGuard& guard)
            : Watch{rules, machine, clock, guard.token(), [&guard] { return guard.valid_until(); }} {
            lost_ = guard.stop_token();
        }
        /// For a token without a guard. Its holder gets no notice of a loss, and must check the clock itself.
        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockToken& token)
            : Watch{rules, machine, clock, token, [&token] { return token.valid_until(); }} {}
        Watch(const Watch&) = delete;
        Watch& operator=(const Watch&) = delete;
        ~Watch() { end(); }

        void end() { std::erase(rules_.watches_, this); }

        /// Returns the number of this tenure, counting from 1 in order of their start. Returns 0 if the lease
        /// had already expired when the watch began.
        [[nodiscard]] std::uint64_t tenure() const { return tenure_; }

      private:
        friend Rules;

        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockToken& token, std::function<TimePoint()> valid_until)
            : rules_{rules},
              machine_{machine},
              clock_{clock},
              key_{token.key()},
              token_{token.token()},
              valid_until_{std::move(valid_until)} {
            if (valid_until_() > clock_.now()) rules_.note_tenure(*this, token.fencing_token());
            rules_.watches_.push_back(this);
        }

        Rules& rules_;
        const Threads::Machine& machine_;
        const SimulatedClock& clock_;
        std::string key_;
        std::string token_;
        std::function<TimePoint()> valid_until_;
        std::stop_token lost_;
        std::uint64_t tenure_ = 0;
        // The values at the last containment check:
        TimePoint certain_until_;
        std::uint64_t changes_ = 0;
    };

    Rules(const Timeline& timeline, const std::deque<SimulatedServer>& servers, Trace& trace)
        : timeline_{timeline}, servers_{servers}, trace_{trace} {}

    /// Returns the first rule that was broken, if any.
    [[nodiscard]] const std::optional<BrokenRule>& broken() const { return broken_; }
    void breaks(std::string name, const std::string& what) {
        if (broken_) return;
        trace_.note([&](auto& out) { out << "BROKEN    " << name << ": " << what; });
        broken_ = BrokenRule{std::move(name), what, timeline_.now()};
    }

    void check() {
        if (watches_.empty()) return;
        std::uint64_t changes = 0;
        for (const SimulatedServer& server : servers_) changes += server.changes();
        for (Watch* each : watches_) {
            const TimePoint until = each->valid_until_();
            const TimePoint now = each->clock_.now();
            if (until <= now) {
                if (until < now) check_notified(*each);  // at `until` itself, the notice may be pending
                continue;
            }
            if (each->lost_.stop_requested())
                breaks("no_revival", who(*each) + " has the lock again after it was told of its loss");
            // The passing of time alone cannot break containment. Skip the check if nothing else has changed.
            if (std::exchange(each->certain_until_, until) == until &&
                std::exchange(each->changes_, changes) == changes)
                continue;
            check_containment(*each, each->clock_.true_time(until) - Duration{1});
        }
    }

    /// Records a use of the protected resource by a client that held the lock at its last check. Returns
    /// false if the resource rejects the fencing token.
    bool use(std::uint64_t tenure, FencingToken token) {
        if (token && !gate_.admit(token)) return false;
        if (token && tenure < last_user_)
            breaks("fencing", "tenure " + std::to_string(tenure) + " is let in after tenure " +
                                  std::to_string(last_user_));
        last_user_ = (std::max)(last_user_, tenure);
        return true;
    }

  private:
    [[nodiscard]] static std::string who(const Watch& watch) {
        return "client " + std::to_string(watch.machine_.number);
    }

    /// Checks that a quorum of servers stores the holder's token until `until`. Mutual exclusion follows from
    /// this rule, because two tokens cannot both have a quorum (see `protocol::Lease`). So this check fails
    /// no later than the moment when there are two holders.
    void check_containment(const Watch& watch, Duration until) {
        const auto keeps = [&](const SimulatedServer& server) {
            const Keyspace::Entry* entry = server.find(watch.key_, until);
            const auto* owner = entry == nullptr ? nullptr : std::get_if<std::string>(&entry->value);
            return owner != nullptr && *owner == watch.token_;
        };
        const auto keeping = static_cast<std::size_t>(std::ranges::count_if(servers_, keeps));
        if (keeping > servers_.size() / 2) return;
        breaks("containment", who(watch) + " is certain of the lock until " +
                                  std::to_string(until / std::chrono::microseconds{1}) + " us, and " +
                                  std::to_string(keeping) + " of " + std::to_string(servers_.size()) +
                                  " servers keep its token that long");
    }

    void check_notified(const Watch& watch) {
        const bool can_be_notified =
            watch.lost_.stop_possible() && watch.machine_.paused_until < timeline_.now();
        if (can_be_notified && !watch.lost_.stop_requested())
            breaks("loss_in_time", who(watch) + " was not told that it has lost the lock");
    }

    void note_tenure(Watch& watch, FencingToken token) {
        watch.tenure_ = ++tenures_;
        if (!token) return;
        FencingToken& newest = newest_tokens_[watch.key_];
        if (token.value() <= newest.value()) {
            breaks("fencing", who(watch) + " was given " + std::to_string(token.value()) + " after " +
                                  std::to_string(newest.value()));
        }
        newest = token;
    }

    const Timeline& timeline_;
    const std::deque<SimulatedServer>& servers_;
    Trace& trace_;
    std::vector<Watch*> watches_;
    std::optional<BrokenRule> broken_;
    std::uint64_t tenures_ = 0;
    std::uint64_t last_user_ = 0;
    std::map<std::string, FencingToken> newest_tokens_;  // by lock key
    FencingGate gate_;
};

}  // namespace detail
}  // namespace kunci::testing
