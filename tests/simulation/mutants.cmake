# A simulation in which nothing is ever found may be blind. So it is compiled over a library with faults, and has to find each.
# One program has them all, and KUNCI_MUTANT switches one on.

set(mutated "${CMAKE_CURRENT_BINARY_DIR}/mutated")
set(mutated_headers "")

function(add_search test mutant rule)
    kunci_add_test(simulation.${test} LABEL search COMMAND kunci_mutants --servers 3 --find ${rule} ${ARGN})
    set_tests_properties(simulation.${test} PROPERTIES ENVIRONMENT KUNCI_MUTANT=${mutant})
endfunction()

# add_mutant(<name> <rule that it breaks> <header> <text> <what takes its place> <how to look for it>...)
# In the replacement, MUTANT is true if this mutant is switched on, and ORIGINAL is the text.
function(add_mutant name rule header text replacement)
    if(NOT header IN_LIST mutated_headers)
        set(original "${PROJECT_SOURCE_DIR}/include/kunci/${header}")
        set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${original}")
        file(READ "${original}" text_of_${header})
        set(mutated_headers ${mutated_headers} ${header} PARENT_SCOPE)
    endif()
    string(REPLACE MUTANT "is_mutant(\"${name}\")" replacement "${replacement}")
    string(REPLACE ORIGINAL "${text}" replacement "${replacement}")
    string(REPLACE "${text}" "${replacement}" after "${text_of_${header}}")
    if(after STREQUAL text_of_${header})
        message(SEND_ERROR "kunci: the mutant ${name} is like the original: ${header} has not got what it replaces")
    endif()
    set(text_of_${header} "${after}" PARENT_SCOPE)
    # Both drivers run the same protocol, so both must show the fault. --blocking and --event-loop choose one.
    if("--blocking" IN_LIST ARGN)
        list(REMOVE_ITEM ARGN --blocking)
        add_search(finds_${name} ${name} ${rule} ${ARGN})
        return()
    endif()
    if(NOT "--event-loop" IN_LIST ARGN)
        add_search(finds_${name} ${name} ${rule} ${ARGN})
    endif()
    add_search(finds_${name}_on_an_event_loop ${name} ${rule} --event-loop ${ARGN})
endfunction()

kunci_add_program(kunci_mutants 20 HEADER_ONLY simulation/simulate.cpp)
target_include_directories(kunci_mutants BEFORE PRIVATE "${mutated}")
target_compile_options(kunci_mutants PRIVATE -Og -w -include "${CMAKE_CURRENT_LIST_DIR}/mutant.hpp")
kunci_add_test(simulation.finds_nothing_without_a_mutant LABEL search COMMAND kunci_mutants --servers 3 --schedules 100)

add_mutant(quorum_of_half containment engine/protocol/node/lease_terms.hpp
    "nodes / 2 + 1" "(MUTANT ? nodes / 2 : ORIGINAL)" --schedules 10)
# Two holders also break the rule of fencing tokens.
add_mutant(second_vote_of_one_server containment,fencing engine/protocol/quorum/votes.hpp
    "other.server == server" "(!MUTANT && ORIGINAL)" --moving-names --schedules 1000)
add_mutant(late_command_that_nobody_looks_for ghost engine/protocol/node/release_plan.hpp
    "!node.exchange.is_definite() || node.key.acquire_pending()" "ORIGINAL && !MUTANT" --storm --schedules 300)
add_mutant(largest_number_as_token fencing engine/protocol/quorum/fencing_vote.hpp
    "if (has_granted(node) && !has_it(node)) node.reopen(now);" "if (MUTANT) return true; ORIGINAL" --schedules 1000)
add_mutant(no_bound_on_refreshes burst engine/protocol/refresh_queue.hpp
    "== max_in_flight" "ORIGINAL && !MUTANT" --burst --servers 1 --schedules 1)
add_mutant(no_bound_on_operations burst engine/protocol/admission.hpp
    "awaiting < least" "ORIGINAL || MUTANT" --burst --event-loop --servers 1 --schedules 1)

add_mutant(failover_that_is_ignored failover_notice engine/driver/failover_watch.hpp
    "nodes_.note_new_server();" "if (!MUTANT) ORIGINAL" --failovers --servers 1 --blocking --schedules 100)
add_mutant(failover_that_is_not_taken failover_notice engine/async/client.hpp
    "async_nodes_.take_failover()" "ORIGINAL && !MUTANT" --failovers --servers 1 --event-loop --schedules 100)
add_mutant(new_guard_from_the_old_master failover_notice engine/driver/tenure_keeper.hpp
    "!protocol::Tenure::may_be_older(" "MUTANT || ORIGINAL" --failovers --servers 1 --blocking --schedules 500)
add_mutant(new_async_guard_from_the_old_master failover_notice engine/async/tenure_keeper.hpp
    "keeper->tenure_.refresh_if_older(" "if (!MUTANT) ORIGINAL" --failovers --servers 1 --event-loop --schedules 500)
add_mutant(refresh_from_the_old_master failover_notice engine/driver/tenure_keeper.hpp
    "tenure->refresh_if_older(" "if (!MUTANT) ORIGINAL" --failovers --servers 1 --blocking --schedules 500)
add_mutant(async_refresh_from_the_old_master failover_notice engine/async/tenure_keeper.hpp
    "tenure_.refresh_if_older(client_" "if (!MUTANT) ORIGINAL" --failovers --servers 1 --event-loop --schedules 500)

# The other servers are told of the token, and take it though they do not hold the lock for this tenure.
set(accepted "lua.call(15, \"set\", {lua.key(2), lua.argument(3)});
    return Reply::array({Reply::integer(1), Reply::integer(-2), lua_integer(*ScriptWorld::to_number(lua.argument(3))),
                         lua_integer(time_of_server(lua))});")
set(refusal "if (owned && !holds(owner, lua.argument(1))) return held_by(lua, 5, owner);")
add_mutant(token_written_back containment testing/fencing_script_twins.hpp "${refusal}"
    "if (MUTANT && !lua.argument(4)) { ${accepted} } ORIGINAL" --schedules 100)
add_mutant(token_raised_anywhere containment testing/fencing_script_twins.hpp "${refusal}"
    "if (MUTANT && !lua.argument(4) && last_of_counter(lua) < ScriptWorld::to_number(lua.argument(3))) { ${accepted} }
    ORIGINAL" --schedules 100)

# A header that no mutant changes any more would hide the original.
file(GLOB_RECURSE stale RELATIVE "${mutated}/kunci" "${mutated}/kunci/*")
list(REMOVE_ITEM stale ${mutated_headers})
foreach(header IN LISTS stale)
    file(REMOVE "${mutated}/kunci/${header}")
endforeach()
foreach(header IN LISTS mutated_headers)
    set(text "${text_of_${header}}")
    file(CONFIGURE OUTPUT "${mutated}/kunci/${header}" CONTENT "@text@" @ONLY)
endforeach()
