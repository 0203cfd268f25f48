# The library in many worlds in which much goes wrong, with seeds that are always the same.
kunci_add_program(kunci_simulate 20 simulation/simulate.cpp)
if(NOT KUNCI_SANITIZE)
    target_compile_options(kunci_simulate PRIVATE -O2)
endif()

function(add_simulation name schedules)
    if(KUNCI_SANITIZE)
        math(EXPR schedules "${schedules} / 50")
    endif()
    kunci_add_test(simulation.${name} LABEL simulation
        COMMAND kunci_simulate --schedules ${schedules} ${ARGN})
endfunction()
add_simulation(one_server 6000 --servers 1)
add_simulation(two_threads_each 4000 --servers 1 --threads 2)
add_simulation(three_servers 4000 --servers 3)
add_simulation(three_servers_two_threads_each 2000 --servers 3 --threads 2)
add_simulation(five_servers 4000 --servers 5)
add_simulation(moving_names 2000 --servers 3 --moving-names)
# Seed 205029: what a node had said long ago made it the twin of another, and a client refused to lock.
add_simulation(moving_names_of_five 500 --servers 5 --moving-names --seed 205000)
add_simulation(storm 4000 --storm --servers 1 --threads 2)
# Seed 16708: a token that was released by hand forgot that its lock had been asked for twice at one of the servers.
add_simulation(storm_on_three_servers 4000 --storm --servers 3 --seed 16000)

# A simulation in which nothing is ever found may be blind. So it is compiled over a library with a fault, and has to find that.
# add_mutant(<name> <rule that it breaks> <header> <text> <what takes its place> <how to look for it>...)
function(add_mutant name rule header text replacement)
    set(original "${PROJECT_SOURCE_DIR}/include/kunci/${header}")
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${original}")
    file(READ "${original}" before)
    string(REPLACE "${text}" "${replacement}" after "${before}")
    if(after STREQUAL before)
        message(SEND_ERROR "kunci: the mutant ${name} is like the original: ${header} has not got what it replaces")
    endif()
    set(folder "${CMAKE_CURRENT_BINARY_DIR}/mutants/${name}/${header}")  # so that no other header can be left in it
    set(written "")
    if(EXISTS "${folder}/kunci/${header}")
        file(READ "${folder}/kunci/${header}" written)
    endif()
    if(NOT written STREQUAL after)
        file(WRITE "${folder}/kunci/${header}" "${after}")
    endif()
    kunci_add_program(kunci_mutant_${name} 20 simulation/simulate.cpp)
    target_include_directories(kunci_mutant_${name} BEFORE PRIVATE "${folder}")
    target_compile_options(kunci_mutant_${name} PRIVATE -O0 -w)
    kunci_add_test(simulation.finds_${name} LABEL simulation
        COMMAND kunci_mutant_${name} --servers 3 --find ${rule} ${ARGN})
endfunction()

# One compiler is enough for that.
if(NOT KUNCI_SANITIZE AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_mutant(quorum_of_half containment engine/protocol/validity.hpp "nodes / 2 + 1" "nodes / 2" --schedules 10)
    add_mutant(second_vote_of_one_server containment engine/protocol/votes.hpp "other.server == server" "false"
        --moving-names --schedules 1000)
    add_mutant(late_command_that_nobody_looks_for ghost engine/protocol/release_plan.hpp
        "!node.exchange.is_definite() || node.key.acquire_pending()" "!node.exchange.is_definite()" --storm --schedules 300)
    add_mutant(largest_number_as_token fencing engine/protocol/fencing_vote.hpp
        "if (has_granted(node) && !has_it(node)) node.reopen(now);
        }
        return false;"
        "static_cast<void>(now);
        }
        return true;" --schedules 1000)
    # The other servers are told of the token, and take it though they do not hold the lock for this tenure.
    set(accepted "lua.call(14, \"set\", {lua.key(2), lua.argument(3)});
        return Reply::array({Reply::integer(1), Reply::integer(-2), lua_integer(*ScriptWorld::to_number(lua.argument(3))),
                             lua_integer(time_of_server(lua))});")
    set(refusal "if (owned && !holds(owner, lua.argument(1))) return held_by(lua, 4, owner);")
    add_mutant(token_written_back containment testing/fencing_script_twins.hpp "${refusal}"
        "if (!lua.argument(4)) {
        ${accepted}
    }
    ${refusal}" --schedules 100)
    add_mutant(token_raised_anywhere containment testing/fencing_script_twins.hpp "${refusal}"
        "if (!lua.argument(4) && last_of_counter(lua) < ScriptWorld::to_number(lua.argument(3))) {
        ${accepted}
    }
    ${refusal}" --schedules 100)
endif()
