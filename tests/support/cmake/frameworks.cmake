# The two test frameworks, and one program per folder of tests.

find_package(GTest REQUIRED)
include(GoogleTest)

find_package(Catch2 3 QUIET)
if(NOT Catch2_FOUND)
    find_package(Catch2 2 REQUIRED)
endif()
include(Catch)

set(KUNCI_REPEAT_AFTER_STALL bash "${PROJECT_SOURCE_DIR}/tests/support/scripts/repeat-after-stall.sh")

# kunci_repeat_after_stall(<target>): ctest starts the program through that script.
function(kunci_repeat_after_stall target)
    set_property(TARGET ${target} PROPERTY TEST_LAUNCHER ${KUNCI_REPEAT_AFTER_STALL} ${CMAKE_TEST_LAUNCHER})
endfunction()

add_library(kunci_gtest_main STATIC support/gtest_main.cpp)
target_link_libraries(kunci_gtest_main PUBLIC GTest::gtest PRIVATE kunci_dev_settings)
set_target_properties(kunci_gtest_main PROPERTIES CXX_STANDARD 23 CXX_STANDARD_REQUIRED ON CXX_EXTENSIONS OFF)
# g++ spends a tenth of its time on tracking locations inside GoogleTest's macros. Without that, it takes their variables
# for the test's own, and warns of an EXPECT inside an EXPECT.
if(KUNCI_BRIEF_TESTS AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    target_compile_options(kunci_gtest_main INTERFACE -ftrack-macro-expansion=0 -Wno-shadow)
endif()
if(KUNCI_SANITIZE STREQUAL "thread")  # gtest_main.cpp says why
    target_link_options(kunci_gtest_main INTERFACE LINKER:--wrap=_ZNSt8__detail11__wait_implEPKvRNS_16__wait_args_baseE)
endif()

# kunci_use_gtest(<target>)
function(kunci_use_gtest target)
    target_link_libraries(${target} PRIVATE kunci_gtest_main)
    kunci_repeat_after_stall(${target})
endfunction()

# kunci_add_suite_program(<target> <folder> [HEADER_ONLY] [<source>...]): a program of every *_test.cpp in that folder of
# tests/, and of the further sources. It is a unity build, because most of the time goes into what the files have in common.
function(kunci_add_suite_program target folder)
    file(GLOB sources CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*_test.cpp")
    kunci_add_test_program(${target} ${sources} ${ARGN})
    set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
endfunction()

# kunci_discover(<target> <label> <prefix> [<property> <value>]... <option of gtest_discover_tests>...)
function(kunci_discover target label prefix)
    kunci_suite_needs(${label} ${target})
    gtest_discover_tests(${target} TEST_PREFIX ${prefix}. NO_PRETTY_VALUES DISCOVERY_TIMEOUT ${KUNCI_HANG_LIMIT}
        PROPERTIES LABELS ${label} TIMEOUT ${KUNCI_HANG_LIMIT} ${ARGN})
endfunction()

# kunci_add_gtest(<folder> [HEADER_ONLY] [<source>...]): for the folder a/b, the program kunci_b_tests. Its tests have
# the label b, and their names begin with it.
function(kunci_add_gtest folder)
    cmake_path(GET folder FILENAME label)
    set(target kunci_${label}_tests)
    kunci_add_suite_program(${target} ${folder} ${ARGN})
    kunci_use_gtest(${target})
    kunci_discover(${target} ${label} ${label})
endfunction()

# kunci_repeat_over_tls(<folder> <filter>): tests of a folder once more, with servers that speak TLS. Those of
# `integration` cover all of the connection, and are enough for a brief or a sanitized build.
function(kunci_repeat_over_tls folder filter)
    if(KUNCI_HAS_TLS AND (folder STREQUAL "integration" OR NOT (KUNCI_BRIEF_TESTS OR KUNCI_SANITIZE)))
        # A list of their own, because they would replace that of the suite.
        kunci_discover(kunci_${folder}_tests ${folder} ${folder}-over-tls ENVIRONMENT KUNCI_TEST_TLS=1
            TEST_FILTER "${filter}" TEST_LIST ${folder}_over_tls)
        if(NOT CMAKE_CROSSCOMPILING)
            add_custom_command(TARGET kunci_${folder}_tests POST_BUILD VERBATIM
                COMMAND bash "${PROJECT_SOURCE_DIR}/tests/support/scripts/check-filter.sh" $<TARGET_FILE:kunci_${folder}_tests> "${filter}")
        endif()
    endif()
endfunction()

# Catch2's macros use __COUNTER__. An option of the program itself would come before -Wpedantic, which undoes it.
add_library(kunci_catch2_settings INTERFACE)
target_compile_options(kunci_catch2_settings INTERFACE $<$<CXX_COMPILER_ID:Clang>:-Wno-c2y-extensions>)

# kunci_add_catch2(<suite> <folder>)
function(kunci_add_catch2 label folder)
    set(target kunci_${label}_tests)
    kunci_add_suite_program(${target} ${folder})
    if(Catch2_VERSION VERSION_GREATER_EQUAL 3)
        target_link_libraries(${target} PRIVATE Catch2::Catch2WithMain)
    else()
        target_link_libraries(${target} PRIVATE Catch2::Catch2)
        target_sources(${target} PRIVATE support/catch_main.cpp)
        set_source_files_properties(support/catch_main.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
            COMPILE_OPTIONS "-O0;-fno-sanitize=all")  # only Catch2 itself is in it
    endif()
    target_link_libraries(${target} PRIVATE kunci_catch2_settings)
    # Catch2 2 knows no TEST_LAUNCHER.
    set_property(TARGET ${target} APPEND PROPERTY CROSSCOMPILING_EMULATOR ${CMAKE_TEST_LAUNCHER})
    catch_discover_tests(${target} TEST_PREFIX ${label}. PROPERTIES LABELS ${label} TIMEOUT ${KUNCI_HANG_LIMIT})
endfunction()
