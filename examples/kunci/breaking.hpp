#pragma once

// Takes a lock away from its holders. It asks nobody and prints nothing.
//
// A holder learns of that only from its next refresh. If the key were just deleted, a waiter would work beside it until
// then. So the key first gets the value `released`, which every release of kunci takes for another's lock, and expires
// after a heartbeat. It needs no further command for that, so this process may die at any time.

#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/protocol/node/script_errors.hpp>
#include <kunci/kunci.hpp>
#include <kunci/scripts/queue_scripts.hpp>

#include "answers.hpp"
#include "durations.hpp"
#include "lock_state.hpp"
#include "server_set.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::command {

/// How long a broken lock stays taken: the heartbeat of a guard with the default ttl, and a slow round trip.
inline constexpr milliseconds time_to_notice{1500};

enum class BreakResult : std::uint8_t {
    unknown,        ///< Too few servers answer.
    changed_hands,  ///< No server has what was seen.
    at_once,        ///< The lock is free, and no holder has had time to notice.
    after_notice,   ///< The lock is free, after `time_to_notice` or when it would have expired anyway.
};

/// Breaks one lock, on each server where its key still holds what was seen. So a client that has acquired the lock
/// since then keeps it.
class Breaker {
  public:
    /// Reads the members of a shared lock, and throws an `Error` if that fails. `servers` must outlive this.
    /// REQUIRES: `seen` is shared, or has a value.
    Breaker(ServerSet& servers, ClientOptions client, const LockState& seen)
        : servers_{servers},
          client_{std::move(client)},
          key_{LockKey{servers.key_prefix(), seen.key}.view()},
          is_group_{seen.has_other_type()},
          gives_notice_{is_group_ || may_have_holder_to_tell(seen)},
          seen_{is_group_ ? oldest_members() : seen.value.value_or("")} {}

    /// Returns when the lock is free, or is known not to be broken.
    [[nodiscard]] BreakResult run() const {
        if (!gives_notice_) return remove();
        const Tally tally = replace();
        if (tally.answered < servers_.quorum())
            return tally.lacks_scripts && !is_group_ ? remove() : BreakResult::unknown;
        if (tally.matched == 0) return BreakResult::changed_hands;
        const bool has_given_notice = tally.kept_for > milliseconds{0};
        if (has_given_notice && tally.matched < servers_.size()) cover_other_servers();
        // The server's clock may be slower by a hundredth, and it expires a key only after its last millisecond.
        std::this_thread::sleep_for(tally.kept_for + tally.kept_for / 100 + milliseconds{2});
        pass_on();
        return has_given_notice ? BreakResult::after_notice : BreakResult::at_once;
    }

  private:
    /// What the servers have made of `replace`.
    struct Tally {
        std::size_t answered = 0;
        std::size_t matched = 0;  ///< So many have had what was seen.
        milliseconds kept_for{0};
        bool lacks_scripts = false;
    };

    /// A hung server must not hold up the next step, and a quorum that is taken keeps everybody out.
    [[nodiscard]] static Haste haste() { return {.quorum_suffices = true}; }

    /// Another library sends no heartbeat, and a waiter whose turn has come has not begun to work. Nor has anybody a
    /// lock that is `released`, unless that is about to end: it may then be the notice of another break.
    [[nodiscard]] static bool may_have_holder_to_tell(const LockState& lock) {
        if (lock.state == State::released) return lock.left <= time_to_notice;
        return lock.state == State::unknown || (lock.state == State::held && !lock.is_reserved());
    }

    /// Returns one member on each line, because a command has room for few arguments. The group is broken for as long
    /// as one of them stays. The lowest scores are those of the oldest members. Any group may have the same writer intent.
    [[nodiscard]] std::string oldest_members() const {
        std::string members;
        const Replies replies = servers_.ask_quorum(Command{"ZRANGE"}.add_key(key_).add(0).add(99), haste());
        for (const Reply& reply : replies.good) {
            for (const Reply& member : reply.elements()) {
                if (!member.text().starts_with('!'))
                    members += member.text() + '\n';  // not the writer intent
            }
        }
        return members;
    }

    /// The library's release finds the command that the server allows for this, and passes the lock on.
    [[nodiscard]] BreakResult remove() const {
        const auto release_on = [this](const SharedConnection& server) -> std::optional<bool> {
            std::error_code error;
            const bool was_there = DistributedLock{server, client_}.release(LockToken{key_, seen_}, error);
            return error ? std::nullopt : std::optional{was_there};
        };
        const std::vector<std::optional<bool>> answers = concurrently(servers_.connections(), release_on);
        const auto silent = std::ranges::count_if(answers, [](const auto& answer) { return !answer; });
        if (2 * silent > std::ssize(answers)) return BreakResult::unknown;
        const bool was_there =
            std::ranges::any_of(answers, [](const auto& answer) { return answer == true; });
        return was_there ? BreakResult::at_once : BreakResult::changed_hands;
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
local left = redis.call('pttl', KEYS[1])
if is_only_server and left >= 0 then notice = math.min(notice, left + 1) end
local span = string.format('%.0f', notice)
redis.pcall('pexpire', KEYS[1], span)
if not redis.pcall('set', KEYS[1], 'released', 'px', span).err then return notice end
redis.call('del', KEYS[1])
return 0
)lua";
        Command command = Command{"EVAL"}.add(script).add(1).add_key(key_);
        command.add(seen_).add(time_to_notice.count());
        return command.add(is_group_ ? 1 : 0).add(servers_.size() == 1 ? 1 : 0);
    }

    /// For Valkey 8.1, Redis 8.4 and later, where a user can lock without scripts.
    [[nodiscard]] Command replacement_by_set() const {
        Command command = Command{"SET"}.add_key(key_).add("released").add("IFEQ").add(seen_);
        return command.add("PX").add(time_to_notice.count());
    }

    /// Returns each server's reply. An error reply stands for a missing one.
    [[nodiscard]] std::vector<Reply> ask(const Command& command) const {
        std::vector<Reply> replies;
        for (const Outcomes& server : servers_.ask({command}, haste())) {
            const Outcome& outcome = server.of_commands.front();
            replies.push_back(outcome.has_reply() ? outcome.reply() : Reply::error("no answer"));
        }
        return replies;
    }

    /// Replaces what was seen by `released`.
    [[nodiscard]] Tally replace() const {
        const auto refuses_scripts = [](const Reply& reply) { return protocol::refuses_eval(reply.text()); };
        std::vector<Reply> replies = ask(replacement_by_script());
        Tally tally{.lacks_scripts = std::ranges::any_of(replies, refuses_scripts)};
        if (tally.lacks_scripts && !is_group_) {
            const std::vector<Reply> of_set = ask(replacement_by_set());
            for (std::size_t server = 0; server < replies.size(); ++server) {
                if (!refuses_scripts(replies[server]) || of_set[server].is(Reply::Kind::error)) continue;
                replies[server] =
                    Reply::integer(of_set[server].is(Reply::Kind::nil) ? -1 : time_to_notice.count());
            }
        }
        for (const Reply& reply : replies) {
            if (!reply.is(Reply::Kind::integer)) continue;
            ++tally.answered;
            if (reply.integer() >= 0) ++tally.matched;
            tally.kept_for = std::clamp(milliseconds{reply.integer()}, tally.kept_for, time_to_notice);
        }
        return tally;
    }

    /// The holder of a Redlock claims the servers that lack its key. Together with those that we cannot reach, they
    /// could give it a quorum again. The second step finds a claim that has come before the first.
    void cover_other_servers() const {
        static_cast<void>(ask(
            Command{"SET"}.add_key(key_).add("released").add("NX").add("PX").add(time_to_notice.count())));
        static_cast<void>(replace());
    }

    /// Gives a free lock to its first waiter, as a release would. To take a waiter out of the queue does that, also if
    /// there is none of that name, and it leaves any new holder alone. If it fails, the waiters poll.
    void pass_on() const {
        Command command = Command{"EVAL"}.add(scripts::hand_over.text).add(4).add_key(key_);
        command.add(detail::mark_of_waiters(key_).view())
            .add(detail::order_of_waiters(key_).view())
            .add(detail::entries_of_waiters(key_).view());
        static_cast<void>(ask(command.add(std::string(32, '0').append(scripts::waiter_suffix))));
    }

    ServerSet& servers_;
    const ClientOptions client_;
    const std::string key_;
    const bool is_group_;
    const bool gives_notice_;
    const std::string seen_;  // the value, or the members of a group
};

}  // namespace kunci::command
