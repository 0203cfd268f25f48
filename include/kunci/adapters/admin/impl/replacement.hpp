#pragma once

// The step of a break that writes: it replaces a tenure by a mark, on each server whose key still has that tenure.
// So a client that has acquired the lock since then keeps it.

#include <kunci/adapters/admin/impl/own_keys.hpp>
#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/adapters/admin/impl/tenures.hpp>
#include <kunci/adapters/admin/types.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/scripts/admin_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::detail::admin {

/// One tenure to replace, and what the servers have made of that.
class Replacement {
  public:
    using Milliseconds = std::chrono::milliseconds;

    /// `secrets`: those of `seen` that `tenure` names. `spares_others`: the other members of a group keep their permits.
    /// `seen` must outlive this.
    Replacement(const Reading& seen, const std::vector<std::string>& secrets, std::string_view tenure,
                TimeSpan notice, bool spares_others)
        : lock{&seen},
          mark{notice > longest_short_notice ? long_notice_mark : "released"},
          outlasts_lease_{notice == BreakOptions::until_lease_ends},
          notice_{std::chrono::ceil<Milliseconds>(outlasts_lease_ ? Duration::zero() : notice.value())} {
        KUNCI_ASSERT(seen.status.has_other_type ? !secrets.empty() : secrets.size() == 1);
        // One entry on each line, because a command has room for few arguments.
        if (seen.status.has_other_type) {
            kind_ = spares_others ? Kind::permits : Kind::group;
            for (const std::string& each : secrets) seen_ += each + '\n';
        } else if (is_rest(seen) && !ends_in(tenure).empty()) {
            kind_ = Kind::rest;
            for (const std::uint64_t end : ends_in(tenure)) seen_ += std::to_string(end) + '\n';
        } else {
            seen_ = secrets.front();
        }
    }

    [[nodiscard]] Command by_script(scripts::Form form) const {
        // The holder of a Redlock could claim a server whose key has ended before the others.
        const bool expires = lock->longest_time_left != Milliseconds::max();
        const Milliseconds least =
            outlasts_lease_ ? (expires ? lock->longest_time_left : Milliseconds{0}) : limited_notice();
        Command command =
            scripts::call(lock->status.has_other_type ? scripts::break_group : scripts::break_string, form);
        command.add_key(lock->lock_key)
            .add(seen_)
            .add(outlasts_lease_ ? -1 : notice_.count())
            .add(least.count());
        return command.add(mark).add(kind_ == Kind::rest || kind_ == Kind::permits ? 1 : 0);
    }

    /// Only a script can compare more than a value, or read how long the key has left in the instant that it is replaced.
    [[nodiscard]] bool needs_script() const { return kind_ != Kind::value || outlasts_lease_; }

    /// For Valkey 8.1, Redis 8.4 and later, where a user can lock without scripts.
    [[nodiscard]] Command by_set() const {
        Command command = Command{"SET"}.add_key(lock->lock_key).add(mark).add("IFEQ").add(seen_);
        return command.add("PX").add(std::max(limited_notice(), Milliseconds{1}).count());
    }
    /// The notice, or what the key had left when it was read, if that is less.
    [[nodiscard]] Milliseconds limited_notice() const { return std::min(notice_, lock->longest_time_left); }

    /// For Tair. It can give no notice.
    [[nodiscard]] Command by_compare_and_delete() const {
        return Command{"CAD"}.add_key(lock->lock_key).add(seen_);
    }

    /// Whether the holder could claim a server that lacks its key. The other holders of a group must be able to.
    [[nodiscard]] bool needs_cover(const Servers& servers) const {
        return kept_for > Milliseconds{0} && matched < servers.size() && !servers.lack_quorum(errors) &&
               kind_ != Kind::permits;
    }

    const Reading* lock;
    std::string_view mark;
    std::size_t matched = 0;         ///< So many servers have had the tenure.
    Milliseconds kept_for{0};        ///< The longest for which one of them keeps the lock taken.
    std::vector<Error> errors = {};  ///< One for each server that has not answered.

  private:
    /// `rest`: a rest whose ends are known. `permits`: members of a group whose other members stay.
    enum class Kind : std::uint8_t { value, rest, group, permits };

    bool outlasts_lease_;
    Milliseconds notice_;  // unless it outlasts the lease
    Kind kind_ = Kind::value;
    std::string seen_;  // as the scripts take it
};

/// A hung server must not hold up the next step, and a quorum that is taken keeps everybody out.
inline Haste haste_of_break() {
    return {.quorum_suffices = true};
}

/// Sends the `command` of each replacement to the servers that have refused its script. Their outcomes become what the
/// script would have returned, which after a match is `kept_for` of the replacement.
inline void stand_in_for_script(const Servers& servers, std::span<const Replacement> all,
                                std::vector<Outcomes>& outcomes, const auto& command, const auto& kept_for) {
    const auto is_due = [&](std::size_t server, std::size_t i) {
        return !all[i].needs_script() && refuses_scripts(outcomes[server].of_commands[i]);
    };
    const auto has_refused = [](const Outcomes& server) {
        return std::ranges::any_of(server.of_commands, refuses_scripts);
    };
    if (std::ranges::none_of(outcomes, has_refused)) return;
    std::vector<Command> commands;
    for (const Replacement& each : all) commands.push_back(std::invoke(command, each));
    std::vector<Outcomes> instead = outcomes;
    servers.ask_again(instead, commands, haste_of_break(), is_due);
    for (std::size_t server = 0; server < servers.size(); ++server) {
        for (std::size_t i = 0; i < all.size(); ++i) {
            const Outcome& outcome = instead[server].of_commands[i];
            if (!is_due(server, i) || !outcome.has_reply() || outcome.reply().is(Reply::Kind::error))
                continue;
            const bool matches = outcome.reply().text() == "OK" || outcome.reply().integer() > 0;
            // A copy, because g++ -O2 takes the unused parts of a moved reply for uninitialised.
            const Outcome of_script = Reply::integer(matches ? std::invoke(kept_for, all[i]).count() : -1);
            outcomes[server].of_commands[i] = of_script;
        }
    }
}

/// Sends each replacement to all servers once, and sets its results.
inline void send_replacements(const Servers& servers, std::span<Replacement> all) {
    using std::chrono::milliseconds;
    std::vector<Outcomes> outcomes =
        servers.run_script(all.size(), haste_of_break(),
                           [all](std::size_t i, scripts::Form form) { return all[i].by_script(form); });
    stand_in_for_script(servers, all, outcomes, &Replacement::by_set, &Replacement::limited_notice);
    stand_in_for_script(servers, all, outcomes, &Replacement::by_compare_and_delete,
                        [](const Replacement&) { return milliseconds{0}; });
    for (std::size_t i = 0; i < all.size(); ++i) {
        for (std::size_t server = 0; server < servers.size(); ++server) {
            const Outcome& outcome = outcomes[server].of_commands[i];
            if (!outcome.has_reply() || !outcome.reply().is(Reply::Kind::integer)) {
                all[i].errors.push_back(
                    servers.error_in(server, outcome)
                        .value_or(Error{Errc::bad_reply, "the answer to EVAL is not understood"}));
            } else if (outcome.reply().integer() >= 0) {
                ++all[i].matched;
                all[i].kept_for = std::max(all[i].kept_for, milliseconds{outcome.reply().integer()});
            }
        }
    }
}

/// Sets the results of `all`.
inline void replace_keys(const Servers& servers, std::span<Replacement> all) {
    send_replacements(servers, all);
    // The holder of a Redlock claims the servers that lack its key. Together with those that we cannot reach, they could
    // give it a quorum again. So they are taken too, and a second replacement finds a claim that has come before.
    std::vector<Command> covers;
    std::vector<Replacement*> covered;
    std::vector<Replacement> again;
    for (Replacement& each : all) {
        if (!each.needs_cover(servers)) continue;
        covers.push_back(Command{"SET"}
                             .add_key(each.lock->lock_key)
                             .add(each.mark)
                             .add("NX")
                             .add("PX")
                             .add(each.kept_for.count()));
        covered.push_back(&each);
    }
    static_cast<void>(servers.ask(covers, haste_of_break()));
    for (const Replacement* each : covered) again.push_back(*each);
    send_replacements(servers, again);
    for (std::size_t i = 0; i < covered.size(); ++i) covered[i]->kept_for = again[i].kept_for;
}

}  // namespace kunci::detail::admin
