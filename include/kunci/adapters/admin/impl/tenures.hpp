#pragma once

// A `LockStatus::tenure` lets a later call know a holder again, and reveals no token. Its entries are:
//
//   for a string    the digest of its value
//   for `released`  that digest, and then the end of the key on each server, in ms since 1970
//   for a group     the digest of "@" and the member, for each member

#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/adapters/admin/types.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/scripts/admin_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_key.hpp>

#include <array>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// How many members of a group a tenure has.
enum class Members : std::int8_t { oldest = 100, all = -1 };

/// While a server of a Redlock is down, the others may not tell whether a group is held. Its members can still be read.
[[nodiscard]] inline bool may_have_members(const Reading& lock) {
    return lock.status.has_other_type &&
           (lock.status.is_shared() || lock.status.state == LockStatus::State::unknown);
}

/// Whether `lock` has no secrets only because they could not be read. Its `errors` then say why.
[[nodiscard]] inline bool is_unread(const Reading& lock, const Servers& servers) {
    const LockStatus& status = lock.status;
    const bool is_unasked = status.state == LockStatus::State::unknown && status.on_servers == 0;
    return lock.secrets.empty() && !status.errors.empty() &&
           (is_unasked || may_be_shared(status) || servers.lack_quorum(status.errors));
}

[[nodiscard]] inline bool is_rest(const Reading& lock) {
    return !lock.status.has_other_type && !lock.secrets.empty() && lock.secrets.front() == "released";
}

[[nodiscard]] inline std::string entry_of_member(const std::string& member) {
    return digest_of('@' + member);
}

[[nodiscard]] inline std::string entry_of_end(std::int64_t end) {
    std::array<char, digits_of_entry> digits{};
    char* last =
        std::to_chars(digits.data(), digits.data() + digits.size(), static_cast<std::uint64_t>(end), 16).ptr;
    const std::string text{digits.data(), last};
    return std::string(digits_of_entry - text.size(), '0') + text;
}

/// Returns the ends of a rest that its `tenure` has.
[[nodiscard]] inline std::vector<std::uint64_t> ends_in(std::string_view tenure) {
    std::vector<std::uint64_t> ends;
    for (std::size_t at = digits_of_entry; at < tenure.size(); at += digits_of_entry) {
        const std::string_view entry = tenure.substr(at, digits_of_entry);
        std::from_chars(entry.data(), entry.data() + entry.size(), ends.emplace_back(), 16);
    }
    return ends;
}

/// Returns those secrets of `lock` that `tenure` names.
[[nodiscard]] inline std::vector<std::string> secrets_in(std::string_view tenure, const Reading& lock) {
    std::set<std::string_view> entries;
    for (std::size_t at = 0; at < tenure.size(); at += digits_of_entry)
        entries.insert(tenure.substr(at, digits_of_entry));
    std::vector<std::string> named;
    for (const std::string& each : lock.secrets) {
        if (entries.contains(lock.status.has_other_type ? entry_of_member(each) : digest_of(each)))
            named.push_back(each);
    }
    return named;
}

/// Without scripts or the right to TIME, a rest gets no ends, and any rest matches its tenure.
inline void add_ends(const Servers& servers, std::span<Reading*> rests) {
    const std::vector<Outcomes> outcomes =
        servers.run_script(rests.size(), {}, [rests](std::size_t i, scripts::Form form) {
            return scripts::call(scripts::tenure_of_rest, form).add_key(rests[i]->lock_key);
        });
    for (const Outcomes& server : outcomes) {
        for (std::size_t i = 0; i < rests.size(); ++i) {
            const Outcome& outcome = server.of_commands[i];
            // A rest that has ended meanwhile gets the end 0, which no later rest has.
            if (outcome.has_reply() && !outcome.reply().is(Reply::Kind::error))
                rests[i]->status.tenure += entry_of_end(outcome.reply().integer());
        }
    }
}

inline void add_members(const Servers& servers, std::span<Reading*> groups, Members members) {
    const std::vector<Outcomes> outcomes =
        servers.run_script(groups.size(), {}, [&](std::size_t i, scripts::Form form) {
            return scripts::call(scripts::tenure_of_group, form)
                .add_key(groups[i]->lock_key)
                .add(static_cast<int>(members));
        });
    for (std::size_t i = 0; i < groups.size(); ++i) {
        std::set<std::string> found;
        std::vector<Error> errors;
        for (std::size_t server = 0; server < servers.size(); ++server) {
            const Outcome& outcome = outcomes[server].of_commands[i];
            if (const auto error = servers.error_in(server, outcome)) {
                errors.push_back(*error);
                continue;
            }
            for (const Reply& member : outcome.reply().elements()) {
                if (members == Members::all || found.size() < static_cast<std::size_t>(members))
                    found.insert(member.text());
            }
        }
        groups[i]->secrets.assign(found.begin(), found.end());
        for (const std::string& each : found) groups[i]->status.tenure += entry_of_member(each);
        if (found.empty()) groups[i]->status.errors = std::move(errors);
    }
}

/// Completes the tenures that the value of a key does not tell. Call after `add_holders`.
inline void add_tenures(const Servers& servers, std::span<Reading> readings, Members members) {
    std::vector<Reading*> rests;
    std::vector<Reading*> groups;
    for (Reading& each : readings) {
        if (is_rest(each)) rests.push_back(&each);
        if (may_have_members(each)) groups.push_back(&each);
    }
    in_rounds(std::span{rests}, [&](std::span<Reading*> some) { add_ends(servers, some); });
    in_rounds(std::span{groups}, [&](std::span<Reading*> some) { add_members(servers, some, members); });
}

/// Reads all that the servers have of the locks `names`. Throws `std::invalid_argument` for an invalid name.
[[nodiscard]] inline std::vector<Reading> read_fully(const Servers& servers,
                                                     std::span<const std::string> names, Members members) {
    std::vector<Reading> readings;
    for (const std::string& name : names)
        readings.push_back({{.key = name}, std::string{LockKey{servers.key_prefix(), name}.view()}});
    if (const std::optional<Error> twins = servers.find_twins()) {
        for (Reading& each : readings) each.status.errors = {*twins};
        return readings;
    }
    readings = read_locks(servers, names);
    add_holders(servers, readings, {});
    add_tenures(servers, readings, members);
    return readings;
}

}  // namespace kunci::detail::admin
