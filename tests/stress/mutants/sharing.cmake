# Mutants of shared locks, semaphores and lock_delay. mutants.cmake says how they are written.

set(group_twin testing/group_twin.hpp)
set(shared_twins testing/shared_script_twins.hpp)
set(mixed WORLD --kinds --clients 5)

mutant(limit_off_by_one "a full group admits nobody" ORACLE limit WITHIN 30 ${mixed})
change(${group_twin} ": limit_for(name)" "ORIGINAL + (MUTANT ? 1 : 0)")

mutant(strictest_limit_ignored "the limits of the holders count" ORACLE limit WITHIN 30 ${mixed})
change(${group_twin} "return std::min(limit_of(name), strictest_limit());"
    "if (MUTANT) return limit_of(name); ORIGINAL")

mutant(own_limit_ignored "so does the limit of the newcomer" ORACLE limit WITHIN 30 ${mixed})
change(${group_twin} "return std::min(limit_of(name), strictest_limit());"
    "if (MUTANT) return strictest_limit(); ORIGINAL")

mutant(member_that_is_revived "a refresh never brings a member back" ORACLE limit fencing ghost WITHIN 500
    ${mixed} --failovers)
change(${shared_twins} "if (ends <= ms) return Reply::integer(-2);"
    "if (MUTANT && ends <= ms) {
        GroupTwin{lua}.put(std::string{*lua.argument(1)}, ms + ttl);
        return Reply::integer(1);
    }
    ORIGINAL")

mutant(refresh_of_all_members "a refresh moves only its own member" ORACLE dead_holder WITHIN 100 WORLD --sharers)
change(${shared_twins} "return lua_integer(ends - ms);"
    "const Reply all = lua.call(\"zrangebyscore\", {lua.key(1), \"1\", \"+inf\"});
    for (const Reply& each : all.elements()) {
        if (MUTANT) lua.call(\"zadd\", {lua.key(1), lua_argument(later), each.text()});
    }
    ORIGINAL")

mutant(expiry_of_the_newest_member "a group expires with its last member" ORACLE containment WITHIN 30 ${mixed})
change(${group_twin} "'#' + member});\n        set_expiry();"
    "ORIGINAL if (MUTANT) call(\"pexpire\", {lock_, lua_whole(ends - ms)});")

mutant(group_without_ttl "a group has an expiry" ORACLE left_behind WITHIN 10 WORLD --sharers)
change(${group_twin} "void set_expiry() const {" "ORIGINAL if (MUTANT && !last_member().elements().empty() &&
    score_in(last_member()) > ms) return;")

mutant(release_of_all_members "a release removes only its own member" ORACLE containment WITHIN 10 ${mixed})
change(${shared_twins} "const bool ended_last ="
    "if (MUTANT && has_held) lua.call(\"del\", {lua.key(1)}); ORIGINAL")

mutant(member_that_is_left_behind "a release removes its member" ORACLE ghost WITHIN 100 ${mixed})
change(${shared_twins} "if (!group.owner) group.remove(" "if (!MUTANT) ORIGINAL")

mutant(number_for_each_member "a group has one fencing token" ORACLE fencing WITHIN 10 ${mixed})
change(${shared_twins} "counter != 0 && drawn.elements().empty()" "(MUTANT && counter != 0) || (ORIGINAL)")

mutant(number_of_the_last_writer "that token is above every earlier one" ORACLE fencing WITHIN 10 ${mixed})
change(${shared_twins} "draw_number(lua_, counter, 1, now)"
    "MUTANT && draw_number(lua_, counter, 0, 0) > 0 ? draw_number(lua_, counter, 0, 0) : ORIGINAL")

mutant(reader_that_passes_the_queue "a newcomer goes behind those who wait" ORACLE order served WITHIN 100
    WORLD --sharers)
change(${shared_twins} "const bool passes =" "if (MUTANT) return false; ORIGINAL")

mutant(no_veto "the node of the queue can refuse a reader" ORACLE served WITHIN 30 WORLD --sharers --servers 3)
change(engine/protocol/quorum/quorum_vote.hpp "has_veto(nodes, terms);" "!MUTANT && ORIGINAL")

mutant(group_without_gaps "a writer that only polls gets a turn" ORACLE served WITHIN 30 WORLD --sharers)
change(${group_twin} "if (is_in_gap() || time_to_empty() > 0) return true;" "if (MUTANT) return false; ORIGINAL")

mutant(group_that_is_never_quiet "readers wait for no writer" ORACLE quiet WITHIN 100 WORLD --sharers)
change(${group_twin} "if (wanted_for() <= 0) return plan_gap();" "if (MUTANT) return; ORIGINAL")

mutant(no_rare_gap "a writer that leaves no trace gets a turn" ORACLE served WITHIN 100 WORLD --sharers)
change(${group_twin} "&& has_rare_gaps_)" "&& !MUTANT ORIGINAL")

mutant(used_gap_forgotten "and then has shown itself" ORACLE served WITHIN 100 WORLD --sharers)
change(${group_twin} "if (gap == \"used\")" "if (!MUTANT) ORIGINAL")

mutant(try_without_writer_intent "a repeated try shows itself" ORACLE served WITHIN 100 WORLD --sharers)
change(engine/protocol/acquire/acquire_verbs.hpp "terms.shows_intent || has_met_group_" "(!MUTANT && (ORIGINAL))")

mutant(lock_delay_ignored "the key outlives the lease by lock_delay" ORACLE containment WITHIN 10 WORLD --lock-delay)
change(${node}/lease_terms.hpp "return ttl + lock_delay;" "if (MUTANT) return ttl; ORIGINAL")
