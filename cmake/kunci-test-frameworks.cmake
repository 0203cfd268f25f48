# The two test frameworks, and one program per folder of tests.

find_package(GTest REQUIRED)
include(GoogleTest)

find_package(Catch2 3 QUIET)
if(NOT Catch2_FOUND)
    find_package(Catch2 2 REQUIRED)
endif()
include(Catch)

include("${CMAKE_CURRENT_LIST_DIR}/kunci-unity.cmake")

# kunci_discover(<folder> <prefix> [<property> <value>]... <option of gtest_discover_tests>...)
function(kunci_discover folder prefix)
    set(brief unset:)
    if(KUNCI_BRIEF_TESTS)
        set(brief set:1)
    endif()
    gtest_discover_tests(kunci_${folder}_tests TEST_PREFIX ${prefix}. NO_PRETTY_VALUES DISCOVERY_TIMEOUT ${KUNCI_HANG_LIMIT}
        PROPERTIES LABELS ${folder} TIMEOUT ${KUNCI_HANG_LIMIT} ENVIRONMENT_MODIFICATION KUNCI_TEST_BRIEF=${brief} ${ARGN})
endfunction()

# kunci_add_gtest(<folder> SOURCES <file>... [APART <file>...]). APART: those of the sources that are compiled alone.
function(kunci_add_gtest folder)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;APART")
    kunci_check_arguments(SOURCES)
    set(target kunci_${folder}_tests)
    kunci_add_program(${target} 20 ${arg_SOURCES})
    target_link_libraries(${target} PRIVATE GTest::gtest GTest::gtest_main)
    kunci_compile_together(${target} EXCEPT ${arg_APART})
    kunci_discover(${folder} ${folder})
endfunction()

# kunci_repeat_over_tls(<folder> <filter>): tests of a folder once more, with servers that speak TLS.
function(kunci_repeat_over_tls folder filter)
    if(KUNCI_HAS_TLS)
        # A list of their own, because they would replace that of the suite.
        kunci_discover(${folder} ${folder}-over-tls ENVIRONMENT KUNCI_TEST_TLS=1
            TEST_FILTER "${filter}" TEST_LIST ${folder}_over_tls)
        if(NOT CMAKE_CROSSCOMPILING)
            add_custom_command(TARGET kunci_${folder}_tests POST_BUILD VERBATIM
                COMMAND bash "${PROJECT_SOURCE_DIR}/cmake/check-filter.sh" $<TARGET_FILE:kunci_${folder}_tests> "${filter}")
        endif()
    endif()
endfunction()

# kunci_add_catch2(<folder> SOURCES <file>...)
function(kunci_add_catch2 folder)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES")
    kunci_check_arguments(SOURCES)
    set(target kunci_${folder}_tests)
    kunci_add_program(${target} 20 ${arg_SOURCES})
    kunci_compile_together(${target})
    if(Catch2_VERSION VERSION_GREATER_EQUAL 3)
        target_link_libraries(${target} PRIVATE Catch2::Catch2WithMain)
    else()
        target_link_libraries(${target} PRIVATE Catch2::Catch2)
        target_sources(${target} PRIVATE support/catch_main.cpp)
        set_source_files_properties(support/catch_main.cpp PROPERTIES
            COMPILE_OPTIONS "-O0;-fno-sanitize=all")  # only Catch2 itself is in it
    endif()
    catch_discover_tests(${target} TEST_PREFIX ${folder}. PROPERTIES LABELS ${folder} TIMEOUT ${KUNCI_HANG_LIMIT})
endfunction()
