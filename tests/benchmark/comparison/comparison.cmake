# Ordinary workloads on the tree and on the last release. README.md has the method.

set(last_release 4c91b89)
set(KUNCI_COMPARE_WITH "" CACHE STRING "Further commits, for each of which there is a target kunci_workloads_COMMIT")

include(${PROJECT_SOURCE_DIR}/tests/support/cmake/releases.cmake)
add_library(kunci_frozen_clock_shim MODULE benchmark/comparison/program/frozen_clock_shim.cpp)
target_link_libraries(kunci_frozen_clock_shim PRIVATE kunci_dev_settings)
target_compile_features(kunci_frozen_clock_shim PRIVATE cxx_std_20)

function(set_up_workloads target)
    kunci_optimise(${target})
    kunci_needs(${target} KUNCI_WALL_CLOCK_SHIM kunci_frozen_clock_shim)
endfunction()

kunci_add_program(kunci_workloads 20 benchmark/comparison/program/main.cpp)
set_up_workloads(kunci_workloads)

# One compiler is enough. The linters' build has clang++, and needs only the program above.
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "GNU" OR CMAKE_CROSSCOMPILING)
    return()
endif()

# add_workloads_of_releases(<group> <commit>...): the target <group> builds kunci_workloads, and each kunci_workloads_<commit>.
function(add_workloads_of_releases group)
    add_custom_target(${group})
    add_dependencies(${group} kunci_workloads)
    foreach(commit IN LISTS ARGN)
        set(target kunci_workloads_${commit})
        if(NOT TARGET ${target})
            # The engine has a source of its own, so that a change of a workload does not compile it again.
            kunci_add_program_of_release(${target} ${commit}
                benchmark/comparison/program/main.cpp "${PROJECT_SOURCE_DIR}/cmake/kunci.cpp")
        endif()
        if(TARGET ${target})
            target_compile_definitions(${target} PRIVATE KUNCI_COMPILED KUNCI_NO_HIREDIS)
            set_up_workloads(${target})
            add_dependencies(${group} ${target})
        endif()
    endforeach()
endfunction()

# add_python_test(<label> <name> <script> <argument>...)
function(add_python_test label name script)
    kunci_add_test(${label}.${name} LABEL ${label}
        COMMAND /usr/bin/python3 -B "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/${script}" ${ARGN})
endfunction()

set(workloads $<TARGET_FILE:kunci_workloads>)

add_workloads_of_releases(kunci_comparison ${last_release} ${KUNCI_COMPARE_WITH})
add_python_test(comparison with_the_last_release compare.py ${workloads}_${last_release} ${workloads}
    --accepted "${CMAKE_CURRENT_LIST_DIR}/accepted.ini" $<$<BOOL:${KUNCI_BRIEF_TESTS}>:--brief>)
add_python_test(comparison judges_rightly compare_test.py)
add_python_test(comparison workloads_do_what_they_say workloads_test.py ${workloads}_${last_release})

add_workloads_of_releases(kunci_calibration 9e9e210 c4a466b 4c91b89)
add_python_test(calibration finds_known_costs known_costs_test.py ${workloads})
foreach(offset 1000 2000)
    add_python_test(calibration other_seeds_raise_no_alarm_${offset} compare.py ${workloads} ${workloads}
        --simulation-offset ${offset})
endforeach()
