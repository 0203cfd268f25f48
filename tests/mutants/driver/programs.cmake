# Adds a program for each test file that a mutant names, because a whole suite compiles for minutes.
# `run` has CMake include this file after project(). The flags are those of the suites.

# kunci_add_program_for(<folder>/<name>.cpp): the target and program mutated_<folder>_<name>, with _ for each slash.
function(kunci_add_program_for file)
    string(REGEX REPLACE "\\.cpp$" "" target "mutated_${file}")
    cmake_path(GET file PARENT_PATH folder)
    string(REPLACE / _ target ${target})
    string(REPLACE / _ suite kunci_${folder}_tests)
    kunci_add_test_program(${target} "tests/${file}")
    target_link_libraries(${target} PRIVATE kunci_gtest_main)
    target_compile_definitions(${target} PRIVATE "$<TARGET_PROPERTY:${suite},COMPILE_DEFINITIONS>")
    # Those macros are paths from the folder of the suites.
    set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
    get_target_property(helpers ${suite} MANUALLY_ADDED_DEPENDENCIES)
    if(helpers)
        add_dependencies(${target} ${helpers})
    endif()
endfunction()

# A mutant then compiles only half of the library: the driver, or the Redis client.
function(kunci_split_library)
    set(client "${PROJECT_BINARY_DIR}/redis_client.cpp")
    file(CONFIGURE OUTPUT "${client}" CONTENT "#include <kunci/adapters/hiredis/definitions.hpp>\n")
    target_sources(kunci_compiled_with_assertions PRIVATE "${client}")
    target_compile_definitions(kunci_compiled_with_assertions PRIVATE KUNCI_NO_HIREDIS)
endfunction()

function(kunci_add_mutated_programs)
    kunci_split_library()
    foreach(file IN LISTS KUNCI_MUTATED_TEST_FILES)
        kunci_add_program_for(${file})
    endforeach()
endfunction()

cmake_language(DEFER CALL kunci_add_mutated_programs)  # when the suites exist
