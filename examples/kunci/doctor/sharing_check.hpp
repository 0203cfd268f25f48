#pragma once

// The check of `kunci doctor` for readers and semaphores.

#include <kunci/kunci.hpp>

#include "../error_text.hpp"
#include "findings.hpp"
#include "patient.hpp"
#include "queue_check.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

namespace kunci::command {

/// Returns the rights that shared locks need beyond those of any lock, as far as the user lacks them. Each has a
/// space before it.
[[nodiscard]] inline std::string rights_missing_for_sharing(Patient& patient) {
    const std::string_view lock = patient.lock_key();
    const Probes probes{{"type", lock}, {"zcount", lock, "0", "0"}, {"zrangebyscore", lock, "0", "0"}};
    return rights_missing_for(patient, probes) + rights_missing_for_queue(patient);
}

/// Lets two holders share a lock, which must keep a third one and a writer out. Throws an `Error` if a step fails.
inline void run_shared_trial(LockOperations& locks, const std::string& name) {
    constexpr std::chrono::seconds ttl{10};
    LockGuard first = locks.lock(name, {.ttl = ttl, .shared = true});
    LockGuard second = locks.lock(name, {.ttl = ttl, .limit = 2});
    if (locks.try_lock(name, {.ttl = ttl, .shared = true}) || locks.try_lock(name, {.ttl = ttl}))
        throw LeaseLost{"a shared lock has let in too many holders"};
    const bool kept = locks.refresh(first.token(), ttl) && locks.holders(name).count == 2;
    if (!first.release() || !second.release() || !kept)
        throw LeaseLost{"a shared lock was lost within moments"};
}

/// Returns a warning if locks cannot be shared. It is never worse, because ordinary locks work all the same.
[[nodiscard]] inline std::optional<Finding> check_sharing(Patient& patient) {
    const std::string effect = ": there are no readers and no semaphores";
    try {
        if (const std::string rights = rights_missing_for_sharing(patient); !rights.empty())
            return Finding{Grade::warn, "sharing", "forbidden" + effect, grant(patient.url().user, rights)};
        DistributedLock locks{patient.connect_again(), patient.options().client};
        run_shared_trial(locks, patient.lock_name());
        return std::nullopt;
    } catch (const Error& error) {
        return Finding{Grade::warn, "sharing", "failed" + effect + " (" + text_of(error) + ')',
                       "use only ordinary locks on this server"};
    }
}

}  // namespace kunci::command
