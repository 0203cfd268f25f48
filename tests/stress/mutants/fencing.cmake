# Mutants of fencing tokens, and of the resources that check them. mutants.cmake says how they are written.

set(fencing_twins testing/fencing_script_twins.hpp)

mutant(counter_without_the_clock "a token is at least the server's time" ORACLE fencing WITHIN 30)
change(${fencing_twins} "? 0 : 1, proposed_number(lua, now)" "? 0 : 1, MUTANT ? 1.0 : proposed_number(lua, now)")

mutant(clock_without_the_counter "a token is above the last one" ORACLE fencing WITHIN 100 WORLD --servers 3)
change(${fencing_twins} "*ScriptWorld::to_number(last) + step" "MUTANT ? 0.0 : ORIGINAL")

mutant(counter_without_ttl "the counter has an expiry" ORACLE left_behind WITHIN 10 WORLD --ledger)
change(${fencing_twins} "lua.call(\"set\", {lua.key(key), lua_whole(number), \"px\", life});"
    "MUTANT ? lua.call(\"set\", {lua.key(key), lua_whole(number)}) : ORIGINAL")

mutant(hint_unclamped "a client's clock moves a token only a little" ORACLE fencing WITHIN 100 WORLD --ledger)
change(${fencing_twins} "if (lua.argument(4).value_or(\"\").empty()) return number;" "if (MUTANT) return number; ORIGINAL")

mutant(fence_without_raise "a quorum accepts the token" ORACLE fencing WITHIN 200 WORLD --servers 3 --ledger)
change(engine/protocol/quorum/fencing_vote.hpp "if (node.voted_yes() && !has_it(node)) node.reopen(now);"
    "if (MUTANT) return true; ORIGINAL")

# The other servers are told of the token, and take it though they do not hold the lock for this tenure.
set(accepted "lua.call(\"set\", {lua.key(2), lua.argument(3), \"px\", \"86400000\"});
    return Reply::array({Reply::integer(1), Reply::integer(-2), lua_integer(*ScriptWorld::to_number(lua.argument(3))),
                         lua_integer(time_of_server(lua))});")
set(refusal_of_claim "if (owned && !holds(owner, lua.argument(1))) return held_by(lua, owner);")

mutant(token_written_back "only a server that holds the lock accepts" ORACLE containment WITHIN 100 WORLD --servers 3)
change(${fencing_twins} "${refusal_of_claim}" "if (MUTANT && !lua.argument(4)) { ${accepted} } ORIGINAL")

mutant(raise_accepted_where_not_held "even if the token is larger" ORACLE containment WITHIN 100 WORLD --servers 3)
change(${fencing_twins} "${refusal_of_claim}"
    "if (MUTANT && !lua.argument(4) && draw_number(lua, 2, 0, 0) < lua.number(3)) { ${accepted} }
    ORIGINAL")

mutant(gate_that_admits_all "a gate refuses an older token" ORACLE fencing WITHIN 30)
change(fencing_gate.hpp "newest == number" "(MUTANT || ORIGINAL)")

mutant(gate_that_admits_once "a gate admits the newest token again" ORACLE fencing WITHIN 10)
change(fencing_gate.hpp "return token &&" "return !MUTANT && token &&")

mutant(read_without_a_mark "a read shuts older holders out" ORACLE lost_update WITHIN 30 WORLD --ledger)
change(${fencing_twins} "if (newest != lua.argument(1)) lua.call(\"set\", {lua.key(2), lua.argument(1)});\n    return"
    "if (!MUTANT) ORIGINAL")

mutant(write_without_a_check "a store refuses an older holder's write" ORACLE lost_update WITHIN 10 WORLD --ledger)
change(${fencing_twins} "if (is_too_old(lua, newest)) return turned_away(newest);\n    const ScriptWorld::Value key"
    "if (!MUTANT) ORIGINAL")
