#pragma once

// The check of `kunci doctor` for readers and semaphores.

#include <kunci/kunci.hpp>

#include "../error_text.hpp"
#include "examined_server.hpp"
#include "findings.hpp"
#include "queue_check.hpp"
#include "script_refusals.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace kunci::command {

/// Returns the commands that shared locks need beyond those of any lock and of the queue.
[[nodiscard]] inline Probes commands_of_sharing(std::string_view lock) {
    return {{"type", lock}, {"zcount", lock, "0", "0"}, {"zrangebyscore", lock, "0", "0"}};
}

/// Returns the rights that shared locks need beyond those of any lock, as far as the user lacks them. Each has a
/// space before it.
[[nodiscard]] inline std::string rights_missing_for_sharing(ExaminedServer& examined) {
    return rights_missing_for(examined, commands_of_sharing(examined.lock_key())) +
           rights_missing_for_queue(examined);
}

/// Lets two holders share a lock, which must keep a third one and a writer out. Throws an `Error` if a step fails.
inline void run_shared_trial(LockOperations& locks, const std::string& name) {
    constexpr std::chrono::seconds ttl{10};
    LockGuard first = locks.lock(name, {.ttl = ttl, .shared = true});
    LockGuard second = locks.lock(name, {.ttl = ttl, .limit = 2});
    if (locks.try_lock(name, {.ttl = ttl, .shared = true}).was_free() ||
        locks.try_lock(name, {.ttl = ttl}).was_free())
        throw LeaseLost{"a shared lock has let in too many holders"};
    const bool kept = locks.refresh(first.token(), ttl) && locks.holders(name).count == 2;
    if (!first.release() || !second.release() || !kept)
        throw LeaseLost{"a shared lock was lost within moments"};
}

/// Returns a warning if locks cannot be shared. It is never worse, because ordinary locks work all the same.
[[nodiscard]] inline std::optional<Finding> check_sharing(ExaminedServer& examined) {
    const std::string effect = ": there are no readers and no semaphores";
    try {
        if (const std::string rights = rights_missing_for_sharing(examined); !rights.empty())
            return Finding{Grade::warn, "sharing", "forbidden" + effect, grant(examined.url().user, rights)};
        RedisLock locks = examined.new_client();
        run_shared_trial(locks, examined.lock_name());
        return std::nullopt;
    } catch (const Error& error) {
        Probes probes = commands_of_sharing(examined.lock_key());
        for (const auto& each : commands_of_queue(examined.lock_key())) probes.push_back(each);
        const std::string advice = "use only ordinary locks on this server";
        if (const auto refusal = refusal_behind(error, examined, probes))
            return Finding{Grade::warn, "sharing", "refused" + effect + " (" + refusal->cause + ')',
                           advice + ", or " + refusal->advice};
        return Finding{Grade::warn, "sharing", "failed" + effect + " (" + text_of(error) + ')', advice};
    }
}

}  // namespace kunci::command
