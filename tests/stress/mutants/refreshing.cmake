# Mutants of refreshing a lease, and of noticing its loss. mutants.cmake says how they are written.

set(tenure engine/protocol/tenure.hpp)
set(refusal_of_refresh "if (!holds(lua.call(\"get\", {lua.key(1)}), lua.argument(1))) return Reply::integer(-2);")

mutant(belief_extended_on_a_timeout "only a yes extends the lease" ORACLE containment WITHIN 10 WORLD --long-holds)
change(${lease} "node.note_doubt();" "ORIGINAL
    if (MUTANT && phase_ == Phase::held && node.exchange.said(Verdict::Answer::unknown))
        node.extend(terms_.validity());")

mutant(refresh_counted_from_the_reply "a refresh counts from its request" ORACLE containment WITHIN 10 WORLD --far)
change(${tenure} "compact_ = plain.lease_after();"
    "ORIGINAL if (MUTANT) compact_.key.make_certain_until(now + grant_.terms().validity());")

mutant(refresh_that_recreates "a refresh never creates the key" ORACLE no_revival WITHIN 10 WORLD --upkeep)
change(${twins} "${refusal_of_refresh}"
    "if (MUTANT) lua.call(\"set\", {lua.key(1), lua.argument(1), \"nx\", \"px\", lua.argument(2)}); ORIGINAL")

mutant(refresh_without_compare "a refresh extends only its own key" ORACLE containment failover_notice WITHIN 500
    WORLD --failovers)
change(${twins} "${refusal_of_refresh}"
    "if (!MUTANT || lua.call(\"get\", {lua.key(1)}).is(Reply::Kind::nil)) ORIGINAL")

mutant(refresh_that_shortens "a refresh never shortens the key" ORACLE containment WITHIN 10 WORLD --upkeep)
change(${twins} "left < ttl || set_back" "MUTANT || ORIGINAL")

mutant(refusal_that_is_ignored "'not mine' is a loss at once" ORACLE failover_notice WITHIN 100 WORLD --failovers)
change(${lease} "if (node.exchange.verb() == Verb::refresh) note_refresh(node, now);"
    "if (!MUTANT) ORIGINAL")

# The timer does nothing, and the refresher learns of the end of the lease from its next outcome.
mutant(loss_noticed_by_the_refresher "a timer tells the loss in time" ORACLE loss_in_time WITHIN 30 WORLD --long-holds)
change(${tenure} "const bool is_held = held(now);"
    "if (MUTANT && this->is_held()) return {true, false, false, TimePoint::max()}; ORIGINAL")
change(${tenure} "if (busy.empty()) return wake_at();"
    "if (MUTANT && wake_at() == certain_until()) return now + grant_.ttl / 3; ORIGINAL")

mutant(late_reply_that_revives "a loss is final" ORACLE no_revival WITHIN 5000 WORLD --far --long-holds)
change(${tenure} "on_time(now);\n        if (std::exchange(is_refreshing_, false)"
    "if (!MUTANT) ORIGINAL")

# A heartbeat would extend the lease in time.
mutant(refresh_at_two_thirds "a refresh is due after a third of the TTL" ORACLE upkeep WITHIN 10
    WORLD --upkeep --no-heartbeat)
change(${node}/lease_terms.hpp "std::min(ttl / 3, validity() / 2)" "MUTANT ? ttl * 2 / 3 : ORIGINAL")

mutant(refresh_without_a_deadline "each refresh has a short deadline" ORACLE upkeep WITHIN 10 WORLD --upkeep)
change(${node}/lease_terms.hpp "std::min(background_timeout(operation_timeout), ttl / 6)"
    "MUTANT ? operation_timeout : ORIGINAL")

mutant(refresh_that_is_not_retried "a failed refresh is repeated" ORACLE upkeep WITHIN 10 WORLD --upkeep)
change(engine/protocol/refresh/refresh_plan.hpp "const bool soon =" "if (MUTANT) return std::nullopt; ORIGINAL")

mutant(max_hold_ignored "max_hold ends the refreshes" ORACLE max_hold WITHIN 10 WORLD --upkeep)
change(engine/protocol/refresh/refresh_plan.hpp "terms.max_hold ?" "!MUTANT && ORIGINAL")

mutant(no_bound_on_refreshes "few refreshes are in flight" ORACLE burst WITHIN 1 WORLD --burst)
change(engine/protocol/refresh/refresh_queue.hpp "== max_in_flight" "ORIGINAL && !MUTANT")
