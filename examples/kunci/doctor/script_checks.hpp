#pragma once

// The check of `kunci doctor` for a user who may not run scripts, or a server that has none.

#include <kunci/kunci.hpp>

#include "examined_server.hpp"
#include "findings.hpp"
#include "script_refusals.hpp"
#include "trial_checks.hpp"

#include <optional>
#include <string>

namespace kunci::command {

/// Returns a finding only if scripts are refused and a lock works all the same, by the server's own commands.
[[nodiscard]] inline std::optional<Finding> check_locks_without_scripts(ExaminedServer& examined) {
    const Reply refusal = run_empty_script(examined);
    if (!refusal.is(Reply::Kind::error)) return std::nullopt;
    // With EVALSHA alone, a lock may work just as long as the server has cached the scripts of others.
    if (is_error(examined.ask({"EVALSHA", "none", "0"}), "NOSCRIPT")) return std::nullopt;
    try {
        RedisLock locks = examined.new_client();
        run_trial(locks, examined.lock_name(), false);
    } catch (const Error&) {
        examined.ask({"DEL", examined.lock_key()});
        return std::nullopt;
    }
    const bool is_forbidden = is_error(refusal, "NOPERM");
    // EVAL alone would break locks that work now, because the scripts need the other rights.
    const std::string rights = " +eval +evalsha +get +del +pttl +pexpire +time";
    return Finding{Grade::warn, "scripts",
                   std::string{is_forbidden ? "forbidden" : "missing"} +
                       ": there are no fencing tokens, no shared locks, no --once-per and no history, "
                       "and waiters poll",
                   "use kunci run --no-fencing, or " +
                       (is_forbidden ? grant(examined.url().user, rights) : "switch scripts on")};
}

}  // namespace kunci::command
