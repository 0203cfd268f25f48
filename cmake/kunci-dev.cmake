# What only the project's own tests and examples need. Nothing here reaches a project that links the library.

set(KUNCI_SANITIZE "" CACHE STRING "Sanitizer of the tests: empty, address (with undefined behaviour), thread")
set_property(CACHE KUNCI_SANITIZE PROPERTY STRINGS "" address thread)
option(KUNCI_COVERAGE "With clang++: count how often each line runs, in the folder profiles of the build" OFF)
option(KUNCI_BRIEF_TESTS "Shorten campaigns, seeds and rounds, and build one engine for all programs" OFF)

# kunci_check_arguments(<keyword>...): after cmake_parse_arguments(arg), an error for an unknown word or a missing keyword.
function(kunci_check_arguments)
    if(DEFINED arg_UNPARSED_ARGUMENTS)
        message(SEND_ERROR "kunci: unknown words: ${arg_UNPARSED_ARGUMENTS}")
    endif()
    foreach(keyword IN LISTS ARGN)
        if(NOT DEFINED arg_${keyword})
            message(SEND_ERROR "kunci: ${keyword} is missing or empty")
        endif()
    endforeach()
endfunction()

# An error if the files of a list are not exactly those on disk: a file that nobody builds looks tested.
# kunci_check_list(<folder> <pattern> <file>...), the files relative to the folder.
function(kunci_check_list folder pattern)
    file(GLOB_RECURSE on_disk CONFIGURE_DEPENDS RELATIVE "${folder}" "${folder}/${pattern}")
    set(unlisted ${on_disk})
    list(REMOVE_ITEM unlisted ${ARGN})
    set(absent ${ARGN})
    list(REMOVE_ITEM absent ${on_disk})
    if(unlisted)
        message(SEND_ERROR "kunci: in ${folder}, but in no list of ${CMAKE_CURRENT_LIST_FILE}: ${unlisted}")
    endif()
    if(absent)
        message(SEND_ERROR "kunci: listed in ${CMAKE_CURRENT_LIST_FILE}, but not in ${folder}: ${absent}")
    endif()
endfunction()

include("${CMAKE_CURRENT_LIST_DIR}/kunci-find-asio.cmake")

# The flags of everything that is compiled here, as a target to link privately.
add_library(kunci_dev_settings INTERFACE)
target_compile_options(kunci_dev_settings INTERFACE -UNDEBUG)  # a test's assert() is there to be evaluated
# Failures name files from the project's root. That also lets ccache share the objects of unity builds between clones.
target_compile_options(kunci_dev_settings INTERFACE "-fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=")
# g++ then collects no garbage below 4 GB, which saves a fifth of its time. It needs most of that memory anyway.
target_compile_options(kunci_dev_settings INTERFACE $<$<CXX_COMPILER_ID:GNU>:--param=ggc-min-heapsize=4194304>)
if(KUNCI_SANITIZE STREQUAL "address")
    set(kunci_sanitizers -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer)
elseif(KUNCI_SANITIZE STREQUAL "thread")
    set(kunci_sanitizers -fsanitize=thread -fno-omit-frame-pointer)
elseif(KUNCI_SANITIZE)
    message(FATAL_ERROR "kunci: KUNCI_SANITIZE is '${KUNCI_SANITIZE}'; it may be empty, 'address' or 'thread'")
endif()
# No -Werror here, since a newer compiler's warning must not stop a user. Our own checks set CMAKE_COMPILE_WARNING_AS_ERROR.
# g++ is not asked for warnings on instrumented code: what its optimiser then makes of the standard library looks suspicious to it.
if(NOT KUNCI_SANITIZE OR CMAKE_CXX_COMPILER_ID MATCHES "Clang")
    target_compile_options(kunci_dev_settings INTERFACE
        -Wall -Wextra -Wpedantic -Wconversion -Wshadow
        $<$<CXX_COMPILER_ID:Clang>:-Wreserved-identifier>)
endif()
target_compile_options(kunci_dev_settings INTERFACE ${kunci_sanitizers})
target_link_options(kunci_dev_settings INTERFACE ${kunci_sanitizers})
# Line numbers for the reports cost a seventh of the time to compile. A brief build's reports name only the functions.
if(KUNCI_SANITIZE AND NOT KUNCI_BRIEF_TESTS)
    target_compile_options(kunci_dev_settings INTERFACE -g1)
endif()

if(KUNCI_COVERAGE)
    if(NOT CMAKE_CXX_COMPILER_ID MATCHES "Clang")
        message(FATAL_ERROR "kunci: KUNCI_COVERAGE needs clang++; see tests/support/configs/coverage.cmake")
    endif()
    # All processes of a program (%m) count in one mapped file (%c). So a process that forks or is killed counts too.
    set(kunci_profile "-fprofile-instr-generate=${PROJECT_BINARY_DIR}/profiles/%m%c.profraw")
    target_compile_options(kunci_dev_settings INTERFACE
        "${kunci_profile}" -fcoverage-mapping -fprofile-update=atomic "SHELL:-mllvm -runtime-counter-relocation"
        "-fprofile-list=${PROJECT_BINARY_DIR}/counted-sources.txt")
    # Counters in the tests and in the standard library would only slow the tests down.
    file(CONFIGURE OUTPUT counted-sources.txt CONTENT "src:*include/kunci/*\nsrc:*examples/kunci/*\n")
    target_link_options(kunci_dev_settings INTERFACE "${kunci_profile}")
    # In the command too: llvm-cov adds up the counts of a function only if its code is the same in each program.
    target_compile_definitions(kunci_dev_settings INTERFACE KUNCI_ASSERTIONS)
endif()

# A sanitizer's shadow memory has no room where the kernel spreads addresses more than it expects. So its programs start
# through setarch, unless a container forbids that.
if(KUNCI_SANITIZE AND NOT CMAKE_CROSSCOMPILING)
    set(kunci_setarch setarch ${CMAKE_HOST_SYSTEM_PROCESSOR} --addr-no-randomize)
    execute_process(COMMAND ${kunci_setarch} true RESULT_VARIABLE kunci_setarch_fails OUTPUT_QUIET ERROR_QUIET)
    if(NOT kunci_setarch_fails)
        set(CMAKE_TEST_LAUNCHER ${kunci_setarch})
    endif()
endif()

# kunci_optimise(<target>): for code that runs for longer than it compiles. A test runs once, so the others are left
# unoptimised. -O1 compiles in half the time of -O2, and runs the simulation as fast.
function(kunci_optimise target)
    target_compile_options(${target} PRIVATE $<$<CONFIG:>:-O1>)
endfunction()

# What users of g++ may ask for beyond the usual warnings. It takes the optimiser.
set(KUNCI_FURTHER_WARNINGS "$<$<CXX_COMPILER_ID:GNU>:-Wlogical-op;-Wnull-dereference>")

# Without the tests the engine has the user's flags alone, since it goes into the command that is installed.
if(KUNCI_BUILD_TESTS)
    target_link_libraries(kunci_compiled PRIVATE kunci_dev_settings)
    if(KUNCI_BRIEF_TESTS)  # a brief build is neither installed nor timed, so one engine serves all its programs
        set(KUNCI_TEST_ENGINE kunci_compiled)
    else()  # no assertion may get into the command or into a benchmark
        set(KUNCI_TEST_ENGINE kunci_compiled_with_assertions)
        kunci_add_engine(${KUNCI_TEST_ENGINE})
        target_link_libraries(${KUNCI_TEST_ENGINE} PRIVATE kunci_dev_settings)
        if(NOT KUNCI_SANITIZE)
            target_compile_options(kunci_compiled PRIVATE $<$<CONFIG:>:-O2> "${KUNCI_FURTHER_WARNINGS}")
        endif()
    endif()
    target_compile_definitions(${KUNCI_TEST_ENGINE} PRIVATE KUNCI_ASSERTIONS)
    # With a sanitizer, the optimiser takes longer than the brief tests would gain.
    if(NOT (KUNCI_SANITIZE AND KUNCI_BRIEF_TESTS))
        kunci_optimise(${KUNCI_TEST_ENGINE})
    endif()
endif()

# kunci_add_program(<target> [HEADER_ONLY] <source>...): a program that has kunci as a user has it, so without
# assertions: an example or a benchmark, say. It links kunci::compiled unless HEADER_ONLY.
function(kunci_add_program target)
    cmake_parse_arguments(PARSE_ARGV 1 arg "HEADER_ONLY" "" "")
    add_executable(${target} ${arg_UNPARSED_ARGUMENTS})
    target_link_libraries(${target} PRIVATE kunci::kunci kunci_dev_settings)
    if(NOT arg_HEADER_ONLY)
        target_link_libraries(${target} PRIVATE kunci::compiled)
    endif()
    if(TARGET kunci::hiredis)
        target_link_libraries(${target} PRIVATE kunci::hiredis)
    endif()
    set_target_properties(${target} PROPERTIES CXX_EXTENSIONS OFF)
endfunction()

# kunci_add_test_program(<target> [HEADER_ONLY] <source>...): the same, but with assertions.
function(kunci_add_test_program target)
    cmake_parse_arguments(PARSE_ARGV 1 arg "HEADER_ONLY" "" "")
    kunci_add_program(${target} HEADER_ONLY ${arg_UNPARSED_ARGUMENTS})
    target_compile_definitions(${target} PRIVATE KUNCI_ASSERTIONS)
    if(NOT arg_HEADER_ONLY)
        target_link_libraries(${target} PRIVATE ${KUNCI_TEST_ENGINE})
    endif()
endfunction()

# kunci_add_launcher(<target> <variable>): in a cross build, a script beside the program starts it in the emulator. The
# variable gets what that script adds to the program's name, and is empty in other builds.
function(kunci_add_launcher target variable)
    set(suffix "")
    if(CMAKE_CROSSCOMPILING AND CMAKE_CROSSCOMPILING_EMULATOR)
        set(suffix .sh)
        set(program "$<TARGET_FILE:${target}>")
        list(JOIN CMAKE_CROSSCOMPILING_EMULATOR " " emulator)
        file(GENERATE OUTPUT "${program}${suffix}" CONTENT "#!/bin/sh\nexec ${emulator} '${program}' \"$@\"\n"
            FILE_PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE)
    endif()
    set(${variable} "${suffix}" PARENT_SCOPE)
endfunction()

# kunci_needs(<target> <macro> <other target> [<suffix of its launcher>]): the program starts or loads the other one, which
# it finds by built_file(<macro>). The macro is a relative path, so that ccache hits in another clone.
function(kunci_needs target macro other)
    set(file "$<PATH:RELATIVE_PATH,$<TARGET_FILE:${other}>,$<TARGET_FILE_DIR:${target}>>")
    target_compile_definitions(${target} PRIVATE "${macro}=\"${file}${ARGN}\"")
    add_dependencies(${target} ${other})
endfunction()

# Seconds after which a test counts as hung. Far beyond what any needs, since it says nothing of the machine: with
# both cores taken by others, a compiler that is done after 2 s alone has needed more than 60.
set(KUNCI_HANG_LIMIT 600)

# kunci_suite_needs(<suite> <target>...). A suite is a label of ctest, and kunci_<suite>_tests builds what its tests need.
function(kunci_suite_needs suite)
    if(NOT TARGET kunci_${suite}_tests)
        add_custom_target(kunci_${suite}_tests)
    endif()
    list(REMOVE_ITEM ARGN kunci_${suite}_tests)
    if(ARGN)
        add_dependencies(kunci_${suite}_tests ${ARGN})
    endif()
endfunction()

# kunci_add_test(<name> LABEL <label> [REDIS] COMMAND <command>...): a test that is not found by a test framework. Its
# suite needs the targets that the command names. REDIS: gives it a server of its own, whose URL is the last argument.
function(kunci_add_test name)
    cmake_parse_arguments(PARSE_ARGV 1 arg "REDIS" "LABEL" "COMMAND")
    kunci_check_arguments(LABEL COMMAND)
    set(with_redis "")  # a function inherits the variables of its caller
    if(arg_REDIS)
        set(with_redis bash "${PROJECT_SOURCE_DIR}/tests/support/scripts/with-redis.sh")
    endif()
    string(REGEX MATCHALL "TARGET_FILE:[^>]+" needed "${arg_COMMAND}")
    list(TRANSFORM needed REPLACE "^TARGET_FILE:" "")
    list(GET arg_COMMAND 0 program)
    if(TARGET ${program})
        list(APPEND needed ${program})
    endif()
    kunci_suite_needs(${arg_LABEL} ${needed})
    add_test(NAME ${name} COMMAND ${with_redis} ${arg_COMMAND})
    # Whatever server that names, it is not there for tests.
    set_tests_properties(${name} PROPERTIES LABELS ${arg_LABEL} TIMEOUT ${KUNCI_HANG_LIMIT}
        ENVIRONMENT_MODIFICATION "KUNCI_REDIS_URL=unset:;KUNCI_REDIS_URL_FILE=unset:")
endfunction()
