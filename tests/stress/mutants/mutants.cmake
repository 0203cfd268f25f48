# A simulation in which nothing is ever found may be blind. So it is compiled over copies of the headers with faults in
# them, and has to find each. One program has all faults, and KUNCI_MUTANT switches one on.

set(mutated "${CMAKE_CURRENT_BINARY_DIR}/mutated")
set(mutated_headers "")
set(mutant_rows "")

# mutant(<name> <its rule> ORACLE <name>... WITHIN <schedules> [DRIVER blocking|event-loop] WORLD <flag>...)
# Both drivers run the same protocol, so both must show the fault, unless DRIVER names one.
function(mutant name rule)
    cmake_parse_arguments(PARSE_ARGV 2 arg "" "WITHIN;DRIVER" "ORACLE;WORLD")
    if(DEFINED arg_UNPARSED_ARGUMENTS)
        message(SEND_ERROR "kunci: the mutant ${name} has unknown words: ${arg_UNPARSED_ARGUMENTS}")
    endif()
    if(DEFINED arg_KEYWORDS_MISSING_VALUES)
        message(SEND_ERROR "kunci: the mutant ${name} has nothing after ${arg_KEYWORDS_MISSING_VALUES}")
    endif()
    if(NOT "${arg_ORACLE}" MATCHES "^[a-z_;]+$" OR NOT "${arg_WITHIN}" MATCHES "^[1-9][0-9]*$")
        message(SEND_ERROR "kunci: the mutant ${name} needs names after ORACLE, and a number above 0 after WITHIN")
    endif()
    if(NOT DEFINED arg_DRIVER)
        set(arg_DRIVER "blocking event-loop")
    elseif(NOT arg_DRIVER MATCHES "^(blocking|event-loop)$")
        message(SEND_ERROR "kunci: the mutant ${name} has the unknown DRIVER '${arg_DRIVER}'")
    endif()
    list(JOIN arg_ORACLE " " oracles)
    list(JOIN arg_WORLD " " world)
    set(mutant_rows "${mutant_rows}${name}|${rule}|${oracles}|${arg_WITHIN}|${arg_DRIVER}|${world}\n" PARENT_SCOPE)
    set(last_mutant ${name} PARENT_SCOPE)
endfunction()

# change(<header> <text> <what takes its place>): a part of the last mutant. The header must have the text once.
# In the replacement, MUTANT is true if this mutant is switched on, and ORIGINAL is the text.
function(change header text replacement)
    if(ARGC GREATER 3)
        message(SEND_ERROR "kunci: a change of the mutant ${last_mutant} has unknown words: ${ARGN}")
    endif()
    if(NOT header IN_LIST mutated_headers)
        set(original "${PROJECT_SOURCE_DIR}/include/kunci/${header}")
        set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${original}")
        file(READ "${original}" text_of_${header})
        set(mutated_headers ${mutated_headers} ${header} PARENT_SCOPE)
    endif()
    string(FIND "${text_of_${header}}" "${text}" first)
    string(FIND "${text_of_${header}}" "${text}" last REVERSE)
    if(first EQUAL -1 OR NOT first EQUAL last)
        message(SEND_ERROR "kunci: the mutant ${last_mutant} needs ${header} to have this text once: ${text}")
    endif()
    string(REPLACE MUTANT "::is_mutant(\"${last_mutant}\")" replacement "${replacement}")
    string(REPLACE ORIGINAL "${text}" replacement "${replacement}")
    string(REPLACE "${text}" "${replacement}" after "${text_of_${header}}")
    set(text_of_${header} "${after}" PARENT_SCOPE)
endfunction()

set(node engine/protocol/node)
set(lease engine/protocol/lease.hpp)
set(caller engine/protocol/acquire/wait/caller.hpp)
set(line engine/protocol/acquire/wait/line.hpp)
set(twins testing/script_twins.hpp)
set(queue_twins testing/queue_script_twins.hpp)
foreach(subject lease refreshing redlock fencing waiting claim_ahead failover wipes sharing)
    include("${CMAKE_CURRENT_LIST_DIR}/${subject}.cmake")
endforeach()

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
file(CONFIGURE OUTPUT "${mutated}/mutants.txt" CONTENT "@mutant_rows@" @ONLY)

# Without assertions, which would catch some faults before the rule that is to be tested.
kunci_add_program(kunci_mutants HEADER_ONLY stress/simulation/simulate.cpp)
target_include_directories(kunci_mutants BEFORE PRIVATE "${mutated}")
target_compile_options(kunci_mutants PRIVATE -Og -w -include "${CMAKE_CURRENT_LIST_DIR}/mutant.hpp")
kunci_add_test(mutants.table_works LABEL mutants COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/table_test.sh")
kunci_add_test(mutants.scenario_is_shrunk LABEL mutants
    COMMAND "${CMAKE_COMMAND}" -E env KUNCI_MUTANT=observer_in_the_way
        $<TARGET_FILE:kunci_mutants> --scenarios --seed 1672 --schedules 1)
set_tests_properties(mutants.scenario_is_shrunk PROPERTIES PASS_REGULAR_EXPRESSION
    "With --simplest, it is\n[^\n]*\n +client 0 has an observer[^\n]*\n +2 writers [^\n]*\nand ")
kunci_add_test(mutants.table LABEL mutants
    COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/table" $<TARGET_FILE:kunci_mutants> "${mutated}/mutants.txt")
