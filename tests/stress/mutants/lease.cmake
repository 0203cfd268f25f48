# Mutants of acquiring and releasing on one server. mutants.cmake says how they are written.

mutant(set_without_nx "SET takes only a free key" ORACLE containment WITHIN 10 WORLD --plain)
change(${node}/requests.hpp "command.set_grant_test(&grants_set).add_key(key_).add(token_);"
    "ORIGINAL if (MUTANT) return command.add(\"PX\").add(in_ms(ttl)), command;")

mutant(set_without_ttl "SET gives the key an expiry" ORACLE left_behind WITHIN 50 WORLD --lone-caller)
change(${node}/requests.hpp "if (ttl % std::chrono::seconds{1} == Duration::zero()) {"
    "if (MUTANT) return command.add(\"NX\"), command; ORIGINAL")

mutant(ttl_in_whole_seconds "PX where the TTL is no whole seconds" ORACLE containment WITHIN 30 WORLD --lone-caller)
change(${node}/requests.hpp "ttl % std::chrono::seconds{1} == Duration::zero()" "MUTANT || ORIGINAL")

mutant(claim_without_ttl "a claim gives the key an expiry" ORACLE left_behind WITHIN 100 WORLD --turns)
change(${twins} "lua.call(\"set\", {lua.key(1), lua.argument(1), \"px\", lua.argument(2)});"
    "MUTANT ? lua.call(\"set\", {lua.key(1), lua.argument(1)}) : ORIGINAL")

mutant(claim_that_does_not_extend "a claim extends a key that is ours" ORACLE containment WITHIN 100 WORLD --plain)
change(${twins} "write_ttl(lua, left < lua.number(2), left);" "if (!MUTANT) ORIGINAL")

mutant(script_text_never_sent "EVAL follows NOSCRIPT" ORACLE liveness WITHIN 10)
change(${node}/exchange.hpp "if (scripts::fall_back_to_text(form_)) return false;" "if (!MUTANT) ORIGINAL")

mutant(del_without_compare "a release deletes only its own key" ORACLE containment WITHIN 10 WORLD --servers 3)
change(${queue_twins} "const bool is_ours = holds(owner, lua.argument(1));"
    "if (MUTANT && !is_waiter(*lua.argument(1))) return lua.call(\"del\", {lua.key(1)}); ORIGINAL")

mutant(validity_from_the_reply "validity counts from the request" ORACLE containment WITHIN 10 WORLD --servers 3 --far)
change(${lease} "if (node.exchange.said(Verdict::Answer::yes)) node.extend(terms_.validity());" "ORIGINAL
    if (MUTANT && node.exchange.said(Verdict::Answer::yes)) node.key.make_certain_until(now + terms_.validity());")

mutant(validity_from_the_reply_to_set "the same in the shortcut for SET" ORACLE containment WITHIN 10
    WORLD --plain --far)
change(engine/protocol/shortcuts.hpp "granted_at_ = now;"
    "ORIGINAL if (MUTANT) valid_until_ = now + terms_.validity();")

mutant(no_drift "validity allows for drift" ORACLE containment WITHIN 10 WORLD --servers 3)
change(${node}/lease_terms.hpp "return ttl - Duration{drift} - times::granularity;" "if (MUTANT) drift = 0; ORIGINAL")

mutant(grant_that_has_run_out "a grant that comes too late is refused" ORACLE fresh_grant WITHIN 300
    WORLD --lone-caller)
change(${lease} "if (now >= valid_until()) return too_late();" "if (!MUTANT) ORIGINAL")

mutant(held_is_a_flag "held() reads the clock" ORACLE held WITHIN 300 DRIVER blocking WORLD --long-holds)
change(engine/threads/keeper.hpp "const Duration left = saturating_until(client_->clock.now(), end);"
    "if (MUTANT) return grant().ttl; ORIGINAL")

mutant(held_after_release "a release ends the lease at once" ORACLE held WITHIN 10 DRIVER blocking)
change(engine/protocol/tenure.hpp "return is_held() ? certain_until() : TimePoint::min();"
    "if (MUTANT && state_ == State::ended) return certain_until(); ORIGINAL")

mutant(set_after_an_unknown_outcome "the next try asks whether the key is ours" ORACLE patience WITHIN 600
    WORLD --lone-caller)
change(engine/protocol/acquire/acquire_verbs.hpp "if (key.may_exist()) return Verb::claim;"
    "if (key.may_exist() && MUTANT) return Verb::set; ORIGINAL")

mutant(timeout_taken_for_a_refusal "a command without a reply may have run" ORACLE orphan patience WITHIN 100
    WORLD --servers 3 --lone-caller)
change(${node}/verdict.hpp "fault.delivery == Fault::Delivery::not_sent" "MUTANT || ORIGINAL")

mutant(wait_that_ends_at_a_fault "a wait outlasts passing faults" ORACLE patience WITHIN 100 WORLD --lone-caller)
change(engine/protocol/acquire/wait/wait_report.hpp "verdict_.permanent" "(MUTANT || ORIGINAL)")

mutant(try_that_outlasts_the_wait "a call ends with its wait_timeout" ORACLE deadline WITHIN 600 WORLD --lone-caller)
change(${node}/lease_terms.hpp "std::min(by_timeout, by_wait)" "MUTANT ? by_timeout : ORIGINAL")

mutant(release_sent_only_once "the background repeats a release" ORACLE orphan WITHIN 1000 WORLD --lone-caller)
change(engine/protocol/release/owed_release.hpp "!wants_another" "MUTANT || ORIGINAL")

mutant(no_follow_up "a release is repeated while a SET may arrive" ORACLE ghost WITHIN 300 WORLD --servers 3 --storm)
change(engine/protocol/release/owed_release.hpp "!is_answer || node_.key.acquire_pending()" "ORIGINAL && !MUTANT")

mutant(no_bound_on_operations "few operations are in flight" ORACLE burst WITHIN 1 DRIVER event-loop WORLD --burst)
change(engine/protocol/client/admission.hpp "awaiting < least" "ORIGINAL || MUTANT")
