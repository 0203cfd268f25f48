# Mutants of what a client does about servers that lose all their keys. mutants.cmake says how they are written.

set(heartbeat_plan engine/protocol/refresh/heartbeat_plan.hpp)
set(unnoticed ORACLE wipe_notice WORLD --guards)
set(lost ORACLE wipe_survival WORLD --guards --servers 3)

mutant(no_heartbeat "an idle guard asks its server" ${unnoticed} WITHIN 30)
change(${heartbeat_plan} "if (next <= now) {" "if (!MUTANT) ORIGINAL")

mutant(no_sweep "a missing key has all guards checked" ${unnoticed} WITHIN 30)
change(${heartbeat_plan} "return !std::exchange(server.wants_sweep, true);" "if (MUTANT) return false; ORIGINAL")

mutant(heartbeat_of_the_youngest "the oldest key gets the heartbeat" ${unnoticed} WITHIN 100)
change(${heartbeat_plan} "key.confirmed_at < other.confirmed_at"
    "MUTANT ? key.confirmed_at > other.confirmed_at : ORIGINAL")

mutant(no_restart_grace "a grant waits for the holder that a restart has forgotten" ORACLE restart WITHIN 100
    WORLD --restarts --servers 3)
change(engine/protocol/lease.hpp "return end_of_restart_grace(nodes_, terms_.quorum());"
    "if (MUTANT) return TimePoint::min(); ORIGINAL")

mutant(shortcut_without_grace "a plain SET waits for it too" ORACLE grace WITHIN 100 DRIVER blocking
    WORLD --restarts)
change(engine/protocol/shortcuts.hpp "outcome.restart_grace() == Duration::zero()" "(MUTANT || ORIGINAL)")

mutant(no_early_claim "a guard soon claims the skipped servers" ${lost} WITHIN 300)
change(engine/protocol/refresh/refresh_plan.hpp "if (node.has_key()) return;" "if (MUTANT) return; ORIGINAL")

mutant(slow_claim_after_a_failure "a server that was away gets its keys within a second" ORACLE wipe_survival WITHIN 30
    WORLD --survival --servers 3)
change(engine/protocol/refresh/refresh_plan.hpp "return longest_extra_pause(terms);"
    "if (MUTANT) return terms.ttl; ORIGINAL")

mutant(turn_kept_from_the_holder "a waiter soon frees the server of the queue" ORACLE wipe_survival WITHIN 100
    WORLD --survival --servers 3)
change(engine/protocol/quorum/quorum_wait.hpp "now + times::first_claim_pause"
    "ORIGINAL * (MUTANT ? 10 : 1)")

mutant(late_restore "a missing key is restored at once" ${lost} WITHIN 300)
change(engine/protocol/refresh/refresh_plan.hpp "plan_regular(node, terms, now);\n        plan_extra(node, terms, now);"
    "plan_regular(node, terms, now); if (!MUTANT) plan_extra(node, terms, now);")
