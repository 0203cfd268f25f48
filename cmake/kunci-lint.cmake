# clang-format over all sources; clang-tidy over the library, as the programs that instantiate it show it. The
# test suites are left out: the frameworks' macros make each of them take a minute.

find_program(KUNCI_CLANG_FORMAT clang-format REQUIRED)
find_program(KUNCI_CLANG_TIDY clang-tidy REQUIRED)

file(GLOB_RECURSE formatted CONFIGURE_DEPENDS
    "${PROJECT_SOURCE_DIR}/include/*.hpp"
    "${PROJECT_SOURCE_DIR}/tests/*.hpp" "${PROJECT_SOURCE_DIR}/tests/*.cpp"
    "${PROJECT_SOURCE_DIR}/examples/*.hpp" "${PROJECT_SOURCE_DIR}/examples/*.cpp")
list(FILTER formatted EXCLUDE REGEX "/tests/usage/")  # given from outside, to be compiled unchanged
kunci_add_test(lint.clang_format LABEL lint COMMAND "${KUNCI_CLANG_FORMAT}" --dry-run -Werror ${formatted})

file(GLOB_RECURSE tidied CONFIGURE_DEPENDS RELATIVE "${PROJECT_SOURCE_DIR}" "${PROJECT_SOURCE_DIR}/examples/*.cpp")
# Asio is slow to analyse, and 18 shows the same headers as 19.
list(FILTER tidied EXCLUDE REGEX "^examples/19_")
if(NOT TARGET kunci_boost_redis)
    list(FILTER tidied EXCLUDE REGEX "^examples/20_")
endif()
list(APPEND tidied tests/odr/second.cpp tests/odr/plugin.cpp tests/odr/plugin_host.cpp)
foreach(file IN LISTS tidied)
    # The analyzer follows calls only into code that it sees, so some programs are checked header-only.
    set(mode "")
    if(file MATCHES "examples/(02|11|18)_")
        set(mode --extra-arg=-UKUNCI_COMPILED)
    endif()
    if(file MATCHES "examples/(18|20)_")
        # The analyzer of clang 14 takes the promise of a coroutine for uninitialised.
        list(APPEND mode --checks=-clang-analyzer-core.CallAndMessage)
    endif()
    if(file MATCHES "odr/second")
        list(APPEND mode --extra-arg=-DKUNCI_OS_PORTABLE)  # the others show the calls for Linux
    endif()
    kunci_add_test(lint.clang_tidy.${file} LABEL lint COMMAND "${KUNCI_CLANG_TIDY}"
        -p "${PROJECT_BINARY_DIR}" --quiet ${mode} "${PROJECT_SOURCE_DIR}/${file}")
endforeach()
