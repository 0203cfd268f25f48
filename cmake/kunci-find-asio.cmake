# kunci_asio: standalone Asio, for the project's own tests and examples. Programs of users bring their own.

find_path(KUNCI_ASIO_INCLUDE_DIR asio.hpp DOC "The folder with asio.hpp of standalone Asio")
if(NOT KUNCI_ASIO_INCLUDE_DIR)
    if(KUNCI_BUILD_TESTS)
        message(FATAL_ERROR "kunci: the tests need standalone Asio (Debian and Ubuntu: libasio-dev)")
    endif()
    return()
endif()

add_library(kunci_asio INTERFACE)
target_include_directories(kunci_asio SYSTEM INTERFACE "${KUNCI_ASIO_INCLUDE_DIR}")
# An old Asio does not know that clang 14 has coroutines.
target_compile_definitions(kunci_asio INTERFACE
    "$<$<CXX_COMPILER_ID:Clang>:ASIO_HAS_CO_AWAIT=1;ASIO_HAS_STD_COROUTINE=1>")
