#pragma once

// Takes a lock away from its holders.
//
// A holder learns of that only from its next refresh. If the key were just deleted, a waiter would work beside it until
// then. So the key first gets the value `released`, which every release of kunci takes for another's lock, and expires
// after a heartbeat. It needs no further command for that, so this process may die at any time.

#include <kunci/adapters/admin/types.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/admin/readings.hpp>
#include <kunci/engine/admin/servers.hpp>
#include <kunci/error.hpp>
#include <kunci/scripts/queue_scripts.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace kunci::detail::admin {

/// Throws for a break that too few servers have answered.
[[noreturn]] inline void fail_to_break(const Reading& lock, const std::vector<Error>& errors) {
    fail("kunci: cannot break " + printable(lock.lock_key), errors);
}

/// Breaks one lock, on each server where its key still holds what was seen. So a client that has acquired the lock
/// since then keeps it.
class Breaker {
  public:
    /// `secrets`: the value of the key, or members of its group. The group is broken if one of them is still there.
    /// `servers` and `seen` must outlive this.
    Breaker(const Servers& servers, const Reading& seen, const std::vector<std::string>& secrets)
        : servers_{servers}, seen_{seen} {
        KUNCI_ASSERT(is_group() ? !secrets.empty() : secrets.size() == 1);
        // One member on each line, because a command has room for few arguments.
        for (const std::string& each : secrets) secrets_ += is_group() ? each + '\n' : each;
    }

    /// Returns when the lock is free, or is known not to be broken. Throws an `Error` if too few servers answer.
    [[nodiscard]] BreakResult run() const {
        const Tally tally = replace();
        if (servers_.size() - tally.errors.size() < servers_.quorum()) fail_to_break(seen_, tally.errors);
        if (tally.matched == 0) return {BreakResult::Outcome::changed_hands};
        const bool has_given_notice = tally.kept_for > std::chrono::milliseconds{0};
        if (has_given_notice && tally.matched < servers_.size()) cover_other_servers();
        // The server's clock may be slower by a hundredth, and it expires a key only after its last millisecond.
        std::this_thread::sleep_for(tally.kept_for + tally.kept_for / 100 + std::chrono::milliseconds{2});
        pass_on();
        return {BreakResult::Outcome::broken, has_given_notice};
    }

  private:
    /// How long a broken lock stays taken: the heartbeat of a guard with the default ttl, and a slow round trip.
    static constexpr std::chrono::milliseconds time_to_notice{1500};
    /// The answer of a server whose key does not hold what was seen.
    static constexpr std::chrono::milliseconds no_match{-1};

    /// What the servers have made of `replace`.
    struct Tally {
        std::size_t matched = 0;  ///< So many have had what was seen.
        std::chrono::milliseconds kept_for{0};
        std::vector<Error> errors = {};  ///< One for each server that has not answered.
    };

    [[nodiscard]] bool is_group() const { return seen_.status.has_other_type; }

    /// Another library sends no heartbeat, and a waiter whose turn has come has not begun to work. Nor has anybody a
    /// lock that is `released`, unless that is about to end: it may then be the notice of another break.
    [[nodiscard]] std::chrono::milliseconds notice() const {
        using State = LockStatus::State;
        const LockStatus& lock = seen_.status;
        const bool may_have_holder = is_group() || lock.state == State::unknown ||
                                     (lock.state == State::held && !lock.is_reserved()) ||
                                     (lock.state == State::released && lock.time_left <= time_to_notice);
        return may_have_holder ? time_to_notice : std::chrono::milliseconds{0};
    }

    /// A holder's lease ends before its key. So on one server, a key that ends sooner than the notice keeps its time.
    /// On several, the holder could claim one whose key has ended before the others.
    ///
    /// The PEXPIRE lets the SET pass when the server is out of memory. Where it does not, the key must go at once,
    /// or the holder would refresh it.
    [[nodiscard]] Command replacement_by_script() const {
        constexpr std::string_view script = R"lua(-- KEYS: the lock
-- ARGV: as named below, with the time in ms
-- returns -1 if the key does not hold what was seen, else for how many ms it stays taken
local seen, notice = ARGV[1], tonumber(ARGV[2])
local is_group, is_only_server = ARGV[3] == '1', ARGV[4] == '1'

local function holds_what_was_seen()
  if not is_group then return redis.pcall('get', KEYS[1]) == seen end
  if redis.call('type', KEYS[1]).ok ~= 'zset' then return false end
  for member in seen:gmatch('[^\n]+') do
    if redis.call('zscore', KEYS[1], member) then return true end
  end
end

if not holds_what_was_seen() then return -1 end
if notice > 0 then
  local left = redis.call('pttl', KEYS[1])
  if is_only_server and left >= 0 then notice = math.min(notice, left + 1) end
  local span = string.format('%.0f', notice)
  redis.pcall('pexpire', KEYS[1], span)
  if not redis.pcall('set', KEYS[1], 'released', 'px', span).err then return notice end
end
redis.call('del', KEYS[1])
return 0
)lua";
        Command command = Command{"EVAL"}.add(script).add(1).add_key(seen_.lock_key);
        command.add(secrets_).add(notice().count());
        return command.add(is_group() ? 1 : 0).add(servers_.size() == 1 ? 1 : 0);
    }

    /// Returns each server's outcome. A hung server must not hold up the next step, and a quorum that is taken keeps
    /// everybody out.
    [[nodiscard]] std::vector<Outcome> ask(const Command& command) const {
        std::vector<Outcome> outcomes;
        for (const Outcomes& server : servers_.ask({command}, {.quorum_suffices = true}))
            outcomes.push_back(server.of_commands.front());
        return outcomes;
    }

    /// Sends `command` if a server has refused the script. That server's outcome becomes what the script would have
    /// returned: `kept_for` after a match.
    void stand_in_for_script(std::vector<Outcome>& outcomes, const Command& command,
                             std::chrono::milliseconds kept_for) const {
        if (is_group() || std::ranges::none_of(outcomes, refuses_scripts)) return;
        const std::vector<Outcome> instead = ask(command);
        for (std::size_t server = 0; server < outcomes.size(); ++server) {
            if (!refuses_scripts(outcomes[server]) || !instead[server].has_reply()) continue;
            const Reply& reply = instead[server].reply();
            if (reply.is(Reply::Kind::error)) continue;
            const bool matches = reply.text() == "OK" || reply.integer() > 0;
            outcomes[server] = Reply::integer((matches ? kept_for : no_match).count());
        }
    }

    /// Replaces what was seen by `released`.
    [[nodiscard]] Tally replace() const {
        const std::string& key = seen_.lock_key;
        std::vector<Outcome> outcomes = ask(replacement_by_script());
        // A user can lock without scripts on Valkey 8.1, Redis 8.4 and later, and by CAD on Tair.
        Command set = Command{"SET"}.add_key(key).add("released").add("IFEQ").add(secrets_);
        stand_in_for_script(outcomes,
                            set.add("PX").add((std::max)(notice(), std::chrono::milliseconds{1}).count()),
                            notice());
        stand_in_for_script(outcomes, Command{"CAD"}.add_key(key).add(secrets_),
                            std::chrono::milliseconds{0});
        Tally tally;
        for (std::size_t server = 0; server < outcomes.size(); ++server) {
            if (!outcomes[server].has_reply() || !outcomes[server].reply().is(Reply::Kind::integer)) {
                tally.errors.push_back(
                    servers_.error_in(server, outcomes[server])
                        .value_or(Error{Errc::bad_reply, "the answer to EVAL is not understood"}));
                continue;
            }
            const std::chrono::milliseconds kept_for{outcomes[server].reply().integer()};
            if (kept_for > no_match) ++tally.matched;
            tally.kept_for = std::clamp(kept_for, tally.kept_for, time_to_notice);
        }
        return tally;
    }

    /// The holder of a Redlock claims the servers that lack its key. Together with those that we cannot reach, they
    /// could give it a quorum again. The second step finds a claim that has come before the first.
    void cover_other_servers() const {
        static_cast<void>(ask(Command{"SET"}
                                  .add_key(seen_.lock_key)
                                  .add("released")
                                  .add("NX")
                                  .add("PX")
                                  .add(time_to_notice.count())));
        static_cast<void>(replace());
    }

    /// Gives a free lock to its first waiter, as a release would. To take a waiter out of the queue does that, also if
    /// there is none of that name, and it leaves any new holder alone. If it fails, the waiters poll.
    void pass_on() const {
        const std::string& key = seen_.lock_key;
        Command command = Command{"EVAL"}.add(scripts::hand_over.text).add(4).add_key(key);
        command.add(mark_of_waiters(key).view())
            .add(order_of_waiters(key).view())
            .add(entries_of_waiters(key).view());
        static_cast<void>(ask(command.add(std::string(token_digits, '0').append(scripts::waiter_suffix))));
    }

    const Servers& servers_;
    const Reading& seen_;
    std::string secrets_;
};

/// See `LockAdmin::break_lock`. `lock` was read just now.
[[nodiscard]] inline BreakResult break_lock(const Servers& servers, const Reading& lock,
                                            std::optional<std::string_view> tenure) {
    using State = LockStatus::State;
    const LockStatus& status = lock.status;
    const std::vector<std::string> secrets = tenure ? lock.secrets_in(*tenure) : lock.secrets;
    if (!secrets.empty()) return Breaker{servers, lock, secrets}.run();
    const bool is_unread = status.state == State::unknown || may_be_shared(status) ||
                           (status.is_shared() && lock.secrets.empty());
    if (is_unread && !status.errors.empty()) fail_to_break(lock, status.errors);
    if (status.is_free()) return {BreakResult::Outcome::was_free};
    const bool is_foreign = lock.secrets.empty() && (status.state == State::foreign || status.is_stuck);
    return {is_foreign ? BreakResult::Outcome::not_a_lock : BreakResult::Outcome::changed_hands};
}

}  // namespace kunci::detail::admin
