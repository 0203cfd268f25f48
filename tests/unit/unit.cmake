# The unit tests. The suite has three programs, because most of the time to compile goes into what the folders share.
# To work on one class, each folder is also a program by itself, such as kunci_unit_protocol_node_tests for
# protocol/node/. ctest does not know those.

# Only these make clients. The others do not wait for the engine, which takes longest to compile.
set(folders_with_engine api loop tasks testing)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" unit/*_test.cpp)

# add_unit_program(<name> <pattern of its folders> [HEADER_ONLY]): takes its files out of `sources`.
function(add_unit_program name pattern)
    kunci_take_files(taken sources "^unit/(${pattern})/")
    set(sources ${sources} PARENT_SCOPE)
    # Only the clients have threads.
    if(KUNCI_SANITIZE STREQUAL "thread" AND NOT name STREQUAL "client")
        return()
    endif()
    set(target kunci_${name}_unit_tests)
    kunci_add_test_program(${target} ${taken} ${ARGN})
    set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
    kunci_use_gtest(${target})
    if(NOT KUNCI_SANITIZE)
        kunci_discover(${target} unit unit)
        return()
    endif()
    # With a sanitizer, a process for each test would double the time.
    foreach(shard RANGE 3)
        kunci_add_test(unit.${name}_${shard} LABEL unit COMMAND ${KUNCI_REPEAT_AFTER_STALL} ${CMAKE_TEST_LAUNCHER}
            $<TARGET_FILE:${target}> --gtest_brief=1)
        set_tests_properties(unit.${name}_${shard} PROPERTIES ENVIRONMENT "GTEST_TOTAL_SHARDS=4;GTEST_SHARD_INDEX=${shard}")
    endforeach()
endfunction()

list(TRANSFORM sources REPLACE "/[^/]*$" "" OUTPUT_VARIABLE folders)
list(REMOVE_DUPLICATES folders)

add_unit_program(protocol "protocol|scripts" HEADER_ONLY)
add_unit_program(redis "connection|redis|url" HEADER_ONLY)
add_unit_program(client ".+")

if(KUNCI_LINT)  # clang-tidy would see each file twice
    return()
endif()
foreach(folder IN LISTS folders)
    string(REPLACE / _ target kunci_${folder}_tests)
    cmake_path(GET folder FILENAME name)
    if(name IN_LIST folders_with_engine)
        kunci_add_suite_program(${target} ${folder})
    else()
        kunci_add_suite_program(${target} ${folder} HEADER_ONLY)
    endif()
    kunci_use_gtest(${target})
    set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
endforeach()
