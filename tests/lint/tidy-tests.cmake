# clang-tidy on the tests. It is a part of lint.cmake, and uses its functions.

# To parse and instantiate the headers would take three times as long as to check the tests. So the tests get them
# precompiled, and without the bodies of their functions. The unit `library` has checked those.
set(declarations kunci/admin.hpp kunci/asio.hpp kunci/callback.hpp kunci/hiredis.hpp kunci/kunci.hpp kunci/testing.hpp
    gtest/gtest.h filesystem fstream future iostream random)
list(TRANSFORM declarations REPLACE ".+" "#include <\\0>\n")
string(JOIN "" declarations ${declarations})
file(CONFIGURE OUTPUT declarations.cpp CONTENT "@declarations@" @ONLY)
add_library(kunci_declarations OBJECT "${CMAKE_CURRENT_BINARY_DIR}/declarations.cpp")
target_link_libraries(kunci_declarations PRIVATE kunci::hiredis kunci_asio GTest::gtest)
target_compile_definitions(kunci_declarations PRIVATE KUNCI_COMPILED KUNCI_ASSERTIONS)
target_compile_options(kunci_declarations PRIVATE -fPIE -pthread -xc++-header "SHELL:-Xclang -skip-function-bodies")
set_target_properties(kunci_declarations PROPERTIES CXX_EXTENSIONS OFF CXX_COMPILER_LAUNCHER "")
kunci_suite_needs(lint kunci_declarations)
set(with_declarations -std=c++23 -O0 -fPIE -pthread -include-pch $<TARGET_OBJECTS:kunci_declarations>
    -Wno-unused-function)  # its caller may be in a skipped body
list(TRANSFORM with_declarations PREPEND -extra-arg=)

# The users' programs stay as users wrote them. The peers need a library that Debian does not have.
file(GLOB_RECURSE test_files CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}" *.cpp)
list(FILTER test_files EXCLUDE REGEX "^(compat/released/usage|benchmark/peers)/")

# These files test how the headers are included, or replace what the headers declare. They get no precompiled headers.
set(own_includes ".*boost|.*_shim|build/(consumer/main|odr/core_alone|odr/first|systems/stack_meter|weight/uses)")

# The small programs share one unit. A suite has a unit of its own, and so has a file that depends on macros, or replaces
# a function of the system. If a name of a program is ambiguous only in the shared unit, add the program to `alone`.
set(alone "benchmark/cluster|build/consumer/|stress/simulation/simulate")
set(small_programs ${test_files})
list(FILTER small_programs EXCLUDE REGEX "_test\\.cpp$|^(integration/|${alone}|${own_includes})")
foreach(file IN LISTS small_programs)
    file(STRINGS "${CMAKE_CURRENT_SOURCE_DIR}/${file}" special
        REGEX "^#define|__has_include|__SANITIZE|^extern \"C\"|operator new")
    if(special)
        list(REMOVE_ITEM small_programs ${file})
    endif()
endforeach()

set(built_elsewhere ${test_files})
list(REMOVE_ITEM built_elsewhere ${small_programs})
set(macros "")
get_directory_property(targets BUILDSYSTEM_TARGETS)
foreach(target IN LISTS targets)
    get_target_property(sources ${target} SOURCES)
    string(REPLACE "${CMAKE_CURRENT_SOURCE_DIR}/" "" sources "${sources}")
    list(REMOVE_ITEM built_elsewhere ${sources})
    get_target_property(definitions ${target} COMPILE_DEFINITIONS)
    list(APPEND macros ${definitions})
endforeach()
list(FILTER macros INCLUDE REGEX "=\"")  # by which a program finds another; see kunci_needs
list(TRANSFORM macros REPLACE "^([A-Z_]+)=.*" "-D\\1=\"\"")
list(TRANSFORM small_programs PREPEND tests/ OUTPUT_VARIABLE paths)
add_merged(tests/small_programs PROGRAMS ${paths} FLAGS ${macros} TIDY ${with_declarations})

# What no target has is compiled by a script, or in another build. This target gives clang-tidy the flags.
add_library(kunci_lint_only OBJECT EXCLUDE_FROM_ALL ${built_elsewhere})
target_link_libraries(kunci_lint_only PRIVATE kunci::compiled kunci::hiredis kunci_asio kunci_dev_settings)
set_source_files_properties(build/consumer/main.cpp PROPERTIES COMPILE_OPTIONS "-UKUNCI_TLS;-DCONSUMER_WITH_HIREDIS")
# Only a compiler flag includes these two headers.
set_source_files_properties(build/weight/uses.cpp PROPERTIES COMPILE_OPTIONS
    "-UKUNCI_COMPILED;--include=build/weight/engine_stays_shut.hpp;--include=stress/mutants/mutant.hpp")

# add_tidy_of_tests(<name> <pattern> <argument>...): checks the files of the compile commands whose path below tests/
# matches. What is left out has no code of its own, is given from outside, or is checked above.
function(add_tidy_of_tests name pattern)
    string(REGEX REPLACE "[][^$.*+?()]" "\\\\\\0" folders "${CMAKE_CURRENT_SOURCE_DIR}|${CMAKE_CURRENT_BINARY_DIR}")
    string(JOIN | left_out alone/ "CMakeFiles/kunci_(own_refresher|portable)_tests" compat/released/usage/
        declarations.cpp small_programs.cpp ${small_programs})
    # With KUNCI_COMPILED, no program instantiates the engine once more.
    kunci_add_test(lint.clang_tidy.${name} LABEL lint
        COMMAND "${KUNCI_RUN_CLANG_TIDY}" -clang-tidy-binary "${KUNCI_CLANG_TIDY}" -p "${PROJECT_BINARY_DIR}" -quiet
            -extra-arg-before=-DKUNCI_COMPILED ${ARGN} "^(${folders})/(?!${left_out})${pattern}")
    set_tests_properties(lint.clang_tidy.${name} PROPERTIES RUN_SERIAL ON)  # it uses all processors
endfunction()
add_tidy_of_tests(tests "(?!${own_includes})" ${with_declarations})
add_tidy_of_tests(tests_with_own_includes "(${own_includes})")
