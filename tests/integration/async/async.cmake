# Locks on an Asio event loop, against real servers.

kunci_add_gtest(integration/async)
target_link_libraries(kunci_async_tests PRIVATE kunci_asio)
if(KUNCI_SANITIZE STREQUAL "address" AND CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
    # clang 14 cannot compile a coroutine with this check. The flag is linked, so that it follows -fsanitize.
    add_library(kunci_no_function_check INTERFACE)
    target_compile_options(kunci_no_function_check INTERFACE -fno-sanitize=function)
    target_link_libraries(kunci_async_tests PRIVATE kunci_no_function_check)
endif()
if(NOT KUNCI_SANITIZE)
    kunci_repeat_over_tls(async "Poller.*:AsyncConnections.*:AsyncWaiting.*")
endif()
