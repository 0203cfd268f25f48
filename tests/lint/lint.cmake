# clang-format, clang-tidy and actionlint. clang-tidy sees the library in the programs that instantiate it.

find_program(KUNCI_ACTIONLINT actionlint)
find_program(KUNCI_CLANG_FORMAT clang-format REQUIRED)
find_program(KUNCI_CLANG_TIDY clang-tidy REQUIRED)

file(GLOB_RECURSE formatted CONFIGURE_DEPENDS
    "${PROJECT_SOURCE_DIR}/include/*.hpp"
    "${PROJECT_SOURCE_DIR}/tests/*.hpp" "${PROJECT_SOURCE_DIR}/tests/*.cpp"
    "${PROJECT_SOURCE_DIR}/examples/*.hpp" "${PROJECT_SOURCE_DIR}/examples/*.cpp")
list(FILTER formatted EXCLUDE REGEX "/tests/compat/released/usage/")  # given from outside, to be compiled unchanged
kunci_add_test(lint.clang_format LABEL lint COMMAND "${KUNCI_CLANG_FORMAT}" --dry-run -Werror ${formatted})
file(GLOB workflows CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/.github/workflows/*.yml")
kunci_add_test(lint.actionlint LABEL lint COMMAND "${KUNCI_ACTIONLINT}" ${workflows})  # fails if there is no actionlint
kunci_add_test(lint.finds_unnamed_guards LABEL lint
    COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/lint/guards_test.sh" "${PROJECT_SOURCE_DIR}" -idirafter "${KUNCI_ASIO_INCLUDE_DIR}")

# kunci_add_tidy(<unit> <kind> <option>...). The kind says which files the unit answers for:
#   library  all checks, for all that it includes; together these units instantiate the library
#   program  all checks, for the files outside include/
#   test     fewer checks, for the files in tests/
set(tidy_list "${PROJECT_BINARY_DIR}/tidied.txt")
file(WRITE "${tidy_list}" "")
function(kunci_add_tidy unit kind)
    cmake_path(RELATIVE_PATH unit BASE_DIRECTORY "${PROJECT_SOURCE_DIR}" OUTPUT_VARIABLE name)
    string(REGEX REPLACE ".*/CMakeFiles/(.*)\\.dir/Unity/unity(_[0-9]+)_.*" "\\1\\2" name "${name}")  # a unity source
    kunci_add_test(lint.clang_tidy.${name} LABEL lint COMMAND bash "${PROJECT_SOURCE_DIR}/tests/lint/cached-tidy.sh"
        "${KUNCI_CLANG_TIDY}" "${PROJECT_BINARY_DIR}" "${unit}" ${kind} ${ARGN})
    file(APPEND "${tidy_list}" "${unit}\t${kind}\n")
endfunction()

# ---- the library, the examples and the command ----

file(GLOB_RECURSE tidied CONFIGURE_DEPENDS RELATIVE "${PROJECT_SOURCE_DIR}" "${PROJECT_SOURCE_DIR}/examples/*.cpp")
if(NOT TARGET kunci_boost_redis)
    list(FILTER tidied EXCLUDE REGEX "^examples/20_")
endif()
if(NOT KUNCI_GRPC_EXAMPLE)
    list(FILTER tidied EXCLUDE REGEX "^examples/30_")
endif()
list(APPEND tidied cmake/kunci.cpp cmake/kunci-hiredis.cpp tests/build/odr/second.cpp tests/build/odr/plugin.cpp
    tests/build/odr/plugin_host.cpp tests/lint/unincluded_headers.cpp)
foreach(file IN LISTS tidied)
    set(kind program)
    if(file MATCHES "^examples/[0-9]|^cmake/|odr/second|unincluded_headers")
        set(kind library)
    endif()
    # The analyzer follows calls only into code that it sees, so some programs are checked header-only.
    set(mode "")
    if(file MATCHES "examples/(02|11|18)_")
        set(mode --extra-arg=-UKUNCI_COMPILED)
    endif()
    if(file MATCHES "examples/(18|31|38)_")
        # The analyzer of clang 14 takes the promise of a coroutine for uninitialised.
        list(APPEND mode --checks=-clang-analyzer-core.CallAndMessage)
    elseif(file MATCHES "examples/(19|20|23|30)_")
        list(APPEND mode --checks=-clang-analyzer-*)  # Asio is slow to analyse, and 18 and 31 show the same code
    endif()
    if(file MATCHES "^cmake/")
        list(APPEND mode --checks=-misc-definitions-in-headers)  # those definitions are their purpose
    elseif(file MATCHES "build/odr/second")
        list(APPEND mode --extra-arg=-DKUNCI_OS_PORTABLE)  # the others show the calls for Linux
    endif()
    kunci_add_tidy("${PROJECT_SOURCE_DIR}/${file}" ${kind} ${mode})
endforeach()

# ---- the tests ----

# These are compiled by scripts or by other builds. The target only gives clang-tidy their flags.
file(GLOB built_elsewhere CONFIGURE_DEPENDS stress/campaign/released_worker.cpp build/compile_fail/*.cpp
    build/compilers/*.cpp build/consumer/*.cpp build/consumer/*/*.cpp stress/fuzz/*.cpp build/weight/*.cpp build/systems/header_only.cpp
    build/systems/stack_*.cpp lint/unincluded_headers.cpp lint/unnamed_guards.cpp)
add_library(kunci_lint_only OBJECT EXCLUDE_FROM_ALL ${built_elsewhere})
target_link_libraries(kunci_lint_only PRIVATE kunci::compiled kunci::hiredis kunci_asio kunci_dev_settings)
set_source_files_properties(build/consumer/main.cpp PROPERTIES COMPILE_OPTIONS "-UKUNCI_TLS;-DCONSUMER_WITH_HIREDIS")
set_source_files_properties(build/weight/uses.cpp PROPERTIES
    COMPILE_OPTIONS "-UKUNCI_COMPILED;-include;${CMAKE_CURRENT_SOURCE_DIR}/build/weight/engine_stays_shut.hpp")

# kunci_units_of(<target> <variable>): the files that the compiler is given for the target.
function(kunci_units_of target variable)
    get_target_property(sources ${target} SOURCES)
    get_target_property(is_unity_build ${target} UNITY_BUILD)
    get_target_property(batch_size ${target} UNITY_BUILD_BATCH_SIZE)  # 0: all in one
    list(FILTER sources INCLUDE REGEX "\\.cpp$")
    set(units "")
    set(count 0)
    set(batch 0)
    foreach(source IN LISTS sources)
        get_source_file_property(is_apart "${source}" SKIP_UNITY_BUILD_INCLUSION)
        if(is_apart OR NOT is_unity_build)
            list(APPEND units "${source}")
            continue()
        endif()
        if(batch_size)
            math(EXPR batch "${count} / ${batch_size}")
        endif()
        math(EXPR count "${count} + 1")
        list(APPEND units "${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/${target}.dir/Unity/unity_${batch}_cxx.cxx")
    endforeach()
    set(${variable} ${units} PARENT_SCOPE)
endfunction()

get_directory_property(targets BUILDSYSTEM_TARGETS)
list(REMOVE_ITEM targets kunci_boost_redis kunci_own_refresher_tests kunci_portable_tests)  # no files of their own
list(TRANSFORM tidied PREPEND "${PROJECT_SOURCE_DIR}/")
foreach(target IN LISTS targets)
    kunci_units_of(${target} units)
    foreach(unit IN LISTS units)
        cmake_path(ABSOLUTE_PATH unit)
        if(NOT unit IN_LIST tidied)
            list(APPEND tidied "${unit}")  # with g++, some units belong to several targets
            kunci_add_tidy("${unit}" test "--config-file=${CMAKE_CURRENT_SOURCE_DIR}/lint/clang-tidy.yaml")
        endif()
    endforeach()
endforeach()

list(FILTER formatted EXCLUDE REGEX "/tests/benchmark/peers/")  # they need a library that Debian does not have
kunci_add_test(lint.sees_every_file LABEL lint
    COMMAND bash "${PROJECT_SOURCE_DIR}/tests/lint/check-tidy-coverage.sh" "${PROJECT_BINARY_DIR}" ${formatted})
