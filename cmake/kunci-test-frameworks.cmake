# The two test frameworks, and one program per folder of tests.

find_package(GTest REQUIRED)
include(GoogleTest)

find_package(Catch2 3 QUIET)
if(NOT Catch2_FOUND)
    find_package(Catch2 2 REQUIRED)
endif()
include(Catch)

include("${CMAKE_CURRENT_LIST_DIR}/kunci-unity.cmake")

# kunci_add_gtest(<folder> SOURCES <file>... [APART <file>...]). APART: those of the sources that are compiled alone.
function(kunci_add_gtest folder)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES;APART")
    if(arg_SOURCES)
        set(target kunci_${folder}_tests)
        kunci_add_program(${target} 20 ${arg_SOURCES})
        target_link_libraries(${target} PRIVATE GTest::gtest GTest::gtest_main)
        kunci_compile_together(${target} EXCEPT ${arg_APART})
        gtest_discover_tests(${target} TEST_PREFIX ${folder}. NO_PRETTY_VALUES DISCOVERY_TIMEOUT ${KUNCI_HANG_LIMIT}
            PROPERTIES LABELS ${folder} TIMEOUT ${KUNCI_HANG_LIMIT})
    endif()
endfunction()

# kunci_repeat_over_tls(<folder> <filter>): tests of a folder once more, with servers that speak TLS.
function(kunci_repeat_over_tls folder filter)
    if(KUNCI_HAS_TLS)
        gtest_discover_tests(kunci_${folder}_tests TEST_PREFIX ${folder}-over-tls. NO_PRETTY_VALUES
            DISCOVERY_TIMEOUT ${KUNCI_HANG_LIMIT} TEST_FILTER "${filter}"
            PROPERTIES LABELS ${folder} TIMEOUT ${KUNCI_HANG_LIMIT} ENVIRONMENT KUNCI_TEST_TLS=1)
    endif()
endfunction()

# kunci_add_catch2(<folder> SOURCES <file>...)
function(kunci_add_catch2 folder)
    cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "SOURCES")
    if(arg_SOURCES)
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
        catch_discover_tests(${target} TEST_PREFIX ${folder}.
            PROPERTIES LABELS ${folder} TIMEOUT ${KUNCI_HANG_LIMIT})
    endif()
endfunction()
