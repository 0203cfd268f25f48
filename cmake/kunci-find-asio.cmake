# kunci_asio: standalone Asio, for the project's own tests and examples. Programs of users bring their own.

find_path(KUNCI_ASIO_INCLUDE_DIR asio.hpp DOC "The folder with asio.hpp of standalone Asio")
set(kunci_asio_problem "")
if(NOT KUNCI_ASIO_INCLUDE_DIR)
    set(kunci_asio_problem "none was found (Debian and Ubuntu: libasio-dev)")
else()
    file(STRINGS "${KUNCI_ASIO_INCLUDE_DIR}/asio/version.hpp" kunci_asio_version REGEX "^#define ASIO_VERSION ")
    string(REGEX MATCH "[0-9]+" kunci_asio_version "${kunci_asio_version}")
    if(kunci_asio_version LESS 102200)
        string(CONCAT kunci_asio_problem "the one in ${KUNCI_ASIO_INCLUDE_DIR} is older, as on Ubuntu 22.04. Unpack a "
                      "newer one, and name its folder with asio.hpp in the environment variable CMAKE_INCLUDE_PATH")
        unset(KUNCI_ASIO_INCLUDE_DIR CACHE)  # so that the next run looks again
    endif()
endif()
if(kunci_asio_problem)
    if(KUNCI_BUILD_TESTS)
        message(FATAL_ERROR "kunci: the tests need standalone Asio 1.22 or newer, but ${kunci_asio_problem}.")
    endif()
    return()
endif()

add_library(kunci_asio INTERFACE)
target_include_directories(kunci_asio SYSTEM INTERFACE "${KUNCI_ASIO_INCLUDE_DIR}")
# An old Asio does not know that clang has coroutines.
target_compile_definitions(kunci_asio INTERFACE
    "$<$<CXX_COMPILER_ID:Clang>:ASIO_HAS_CO_AWAIT=1;ASIO_HAS_STD_COROUTINE=1>")
