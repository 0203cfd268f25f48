# Locks on an Asio event loop, against real servers.

set(async_tests
    campaign_test.cpp
    cancellation_test.cpp
    clean_up_test.cpp
    cluster_test.cpp
    connections_test.cpp
    ends_test.cpp
    failover_test.cpp
    fork_test.cpp
    holders_test.cpp
    lifetime_test.cpp
    loss_test.cpp
    lost_race_test.cpp
    operations_test.cpp
    poller_test.cpp
    several_keys_test.cpp
    shutdown_test.cpp
    waiting_test.cpp
    with_lock_test.cpp)
kunci_check_list("${CMAKE_CURRENT_LIST_DIR}" "*_test.cpp" ${async_tests})
list(TRANSFORM async_tests PREPEND async/)

kunci_add_gtest(async SOURCES ${async_tests})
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
