#pragma once

// The check of `kunci doctor` for the queue of waiters.

#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "examined_server.hpp"
#include "findings.hpp"
#include "info_checks.hpp"
#include "script_refusals.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace kunci::command {

/// Returns the rights to `probes` that the user lacks, each with a space before it. The probes are commands for
/// hashes and sorted sets, on the examined server's lock key.
[[nodiscard]] inline std::string rights_missing_for(ExaminedServer& examined, const Probes& probes) {
    // The key is a string, so a command that is allowed fails too, and writes nothing.
    examined.require({"SET", examined.lock_key(), "probe", "PX", "10000"});
    std::string missing;
    for (const auto& probe : probes) {
        if (is_error(examined.ask(probe), "NOPERM")) missing += " +" + std::string{probe.front()};
    }
    examined.require({"DEL", examined.lock_key()});
    return missing;
}

/// Returns the commands that the queue needs beyond those of any lock.
[[nodiscard]] inline Probes commands_of_queue(std::string_view lock) {
    return {{"hdel", lock, "probe"},      {"hget", lock, "probe"},    {"hset", lock, "probe", "0"},
            {"zadd", lock, "0", "probe"}, {"zrange", lock, "0", "0"}, {"zrank", lock, "probe"},
            {"zrem", lock, "probe"},      {"zscore", lock, "probe"}};
}

/// Returns the rights that the user lacks for a place in the queue.
[[nodiscard]] inline std::string rights_missing_for_queue(ExaminedServer& examined) {
    const std::string_view lock = examined.lock_key();
    const bool lacks_keys = is_error(examined.ask({"GET", detail::mark_of_waiters(lock).view()}), "NOPERM");
    return rights_missing_for(examined, commands_of_queue(lock)) + (lacks_keys ? " ~waiters*" : "");
}

/// Returns the rights that the user lacks for the messages that wake a waiter.
[[nodiscard]] inline std::string rights_missing_for_messages(ExaminedServer& examined, const Info& info) {
    const std::string channel = std::string{detail::scripts::channel_prefix} + "doctor";
    std::string missing;
    bool has_channel = info["redis_version"].starts_with("6.0.");  // that version has no rights to channels
    for (const auto& probe : Probes{{"publish", channel, "probe"}, {"subscribe", channel}}) {
        const Reply reply = examined.ask_apart(probe);
        if (!is_error(reply, "NOPERM")) {
            has_channel = true;
        } else if (reply.text().contains("to run the")) {
            missing += " +" + std::string{probe.front()};
        }
    }
    return has_channel ? missing : missing + " &" + std::string{detail::scripts::channel_prefix} + '*';
}

/// Returns why the scripts of the queue cannot run, whatever the user's rights are.
[[nodiscard]] inline std::optional<ScriptRefusal> refusal_of_queue(ExaminedServer& examined) {
    if (auto refusal =
            refusal_of_texts(examined, {detail::scripts::queue_up.text, detail::scripts::hand_over.text}))
        return refusal;
    return refusal_of_commands(examined, commands_of_queue(examined.lock_key()));
}

/// Returns a warning if the queue is refused, or the user lacks its rights. It is never worse, because a waiter can
/// poll.
[[nodiscard]] inline std::optional<Finding> check_queue(ExaminedServer& examined, const Info& info) {
    std::string for_place;
    std::string for_messages;
    try {
        if (const auto refusal = refusal_of_queue(examined))
            return Finding{Grade::warn, "queue",
                           "refused: waiters poll, in no order (" + refusal->cause + ')', refusal->advice};
        for_place = rights_missing_for_queue(examined);
        for_messages = rights_missing_for_messages(examined, info);
    } catch (const Error&) {  // NOLINT(bugprone-empty-catch): a proxy hangs up on a command that it lacks
    }
    if (for_place.empty() && for_messages.empty()) return std::nullopt;
    return Finding{Grade::warn, "queue",
                   for_place.empty()
                       ? "messages are forbidden: a release does not wake a waiter at once"
                       : "forbidden: this user's waiters poll, and get no turn while others queue",
                   grant(examined.url().user, for_place + for_messages)};
}

}  // namespace kunci::command
