# Ordinary workloads on the tree and on the last release. README.md has the method.

set(KUNCI_COMPARE_WITH "" CACHE STRING "Further commits, for each of which there is a target kunci_workloads_COMMIT")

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

# add_workloads_of_releases(<suite> <commit>...): the programs kunci_workloads_<commit>, which that suite needs.
function(add_workloads_of_releases suite)
    foreach(commit IN LISTS ARGN)
        set(target kunci_workloads_${commit})
        if(NOT TARGET ${target})
            kunci_add_program_of_release(${target} ${commit} benchmark/comparison/program/main.cpp)
        endif()
        if(TARGET ${target})
            set_up_workloads(${target})
            kunci_suite_needs(${suite} ${target})
        endif()
    endforeach()
endfunction()

# add_python_test(<label> <name> <script> <argument>...)
function(add_python_test label name script)
    kunci_add_test(${label}.${name} LABEL ${label}
        COMMAND /usr/bin/python3 -B "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/${script}" ${ARGN})
endfunction()

set(workloads $<TARGET_FILE:kunci_workloads>)

add_workloads_of_releases(comparison ${KUNCI_LAST_RELEASE} ${KUNCI_COMPARE_WITH})
add_python_test(comparison with_the_last_release compare.py ${workloads}_${KUNCI_LAST_RELEASE} ${workloads}
    --accepted "${CMAKE_CURRENT_LIST_DIR}/accepted.ini")
add_python_test(comparison judges_rightly compare_test.py)
add_python_test(comparison workloads_do_what_they_say workloads_test.py ${workloads}_${KUNCI_LAST_RELEASE})

add_workloads_of_releases(calibration 9e9e210 c4a466b 4c91b89)
add_python_test(calibration finds_known_costs known_costs_test.py ${workloads})
foreach(offset 1000 2000)
    add_python_test(calibration other_seeds_raise_no_alarm_${offset} compare.py ${workloads} ${workloads}
        --simulation-offset ${offset})
endforeach()

# Each of these uses all cores.
set_tests_properties(comparison.with_the_last_release calibration.finds_known_costs
    calibration.other_seeds_raise_no_alarm_1000 calibration.other_seeds_raise_no_alarm_2000 PROPERTIES RUN_SERIAL ON)
