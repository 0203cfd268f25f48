# The examples. Those that end by themselves run as tests; each is given the URLs of servers of its own.

set(examples
    00_hello.cpp
    01_daily_job.cpp
    02_checkout.cpp
    03_stock.cpp
    04_send_once.cpp
    05_migration.cpp
    06_two_accounts.cpp
    07_hot_key.cpp
    08_your_own_connection.cpp
    09_testing_your_code.cpp
    10_watching.cpp
    11_redlock.cpp
    12_fencing.cpp
    13_managed_redis.cpp
    14_simulating_your_options.cpp
    15_leader.cpp
    16_without_a_guard.cpp
    17_fenced_store.cpp
    18_coroutines.cpp
    19_completion_tokens.cpp
    20_boost_redis.cpp
    21_sentinel.cpp
    22_cluster.cpp
    23_service.cpp
    24_several_keys.cpp
    25_readers.cpp
    26_semaphore.cpp
    27_compute_once.cpp
    28_metrics.cpp
    29_configured_service.cpp
    30_grpc_service.cpp
    31_own_loop.cpp
    32_edit_lock.cpp
    33_flash_sale.cpp
    34_nested_locks.cpp
    35_periodic_job.cpp
    36_recipes.cpp
    37_free_plan.cpp
    38_testing_async_code.cpp
    cron_worker.cpp)
kunci_check_list("${CMAKE_CURRENT_SOURCE_DIR}" "*.cpp" ${examples}
    kunci/break/break.cpp kunci/break/break_many.cpp kunci/doctor/doctor.cpp kunci/main.cpp kunci/release.cpp
    kunci/run/run.cpp kunci/run/supervisor.cpp kunci/run/watchdog.cpp kunci/status/status.cpp)

if(NOT TARGET kunci::hiredis)
    message(STATUS "kunci: no examples, since they use kunci::hiredis")
    return()
endif()

if(NOT TARGET kunci_asio)
    message(STATUS "kunci: no examples 18, 19, 23, 30, 31 and 38, which need standalone Asio")
    list(FILTER examples EXCLUDE REGEX "^(18|19|23|30|31|38)_")
endif()
include("${PROJECT_SOURCE_DIR}/cmake/kunci-find-boost.cmake")
if(NOT TARGET kunci_boost_redis)
    message(STATUS "kunci: no example 20, which needs Boost 1.90 or newer and OpenSSL")
    list(FILTER examples EXCLUDE REGEX "^20_")
endif()
find_package(prometheus-cpp CONFIG QUIET)
if(NOT TARGET prometheus-cpp::pull)
    if(KUNCI_BUILD_TESTS AND NOT CMAKE_CROSSCOMPILING)
        kunci_add_test(example.28_metrics LABEL example COMMAND sh -c "echo install prometheus-cpp-dev && false")
    endif()
    message(STATUS "kunci: no example 28, which needs prometheus-cpp")
    list(FILTER examples EXCLUDE REGEX "^28_")
endif()
# Only on request, because the search for a gRPC that is half installed stops the configuration.
option(KUNCI_GRPC_EXAMPLE "Build example 30, which needs gRPC 1.51 or newer" OFF)
if(KUNCI_GRPC_EXAMPLE)
    include("${PROJECT_SOURCE_DIR}/cmake/kunci-find-grpc.cmake")
else()
    list(FILTER examples EXCLUDE REGEX "^30_")
endif()

foreach(file IN LISTS examples)
    cmake_path(GET file STEM name)
    if(name STREQUAL "cron_worker")
        set(target cron_worker)  # examples/run starts it
    else()
        set(target kunci_example_${name})
    endif()
    kunci_add_program(${target} 20 ${file})
    set(label example)
    if(name MATCHES "^(18|19|23|31|38)_")
        target_link_libraries(${target} PRIVATE kunci_asio)
    elseif(name MATCHES "^30_")
        target_link_libraries(${target} PRIVATE kunci_asio kunci_shop_proto)
    elseif(name MATCHES "^20_")
        target_link_libraries(${target} PRIVATE kunci_boost_redis)
        set(label boost)
    elseif(name MATCHES "^28_")
        target_link_libraries(${target} PRIVATE prometheus-cpp::pull)
    endif()
    if(KUNCI_BUILD_TESTS AND name MATCHES "^(01|09)")  # the headers that the compiled library leaves out
        target_compile_options(${target} PRIVATE -O2 "${KUNCI_FURTHER_WARNINGS}")
    elseif(name MATCHES "simulating")
        kunci_optimise(${target})
    endif()
    if(NOT KUNCI_BUILD_TESTS OR name MATCHES "^(cron_worker|00_hello)$")  # tests/build/pages/hello.sh runs the latter
        continue()
    elseif(name STREQUAL "11_redlock")
        kunci_add_test(example.${name} LABEL example
            COMMAND bash "${PROJECT_SOURCE_DIR}/tests/support/launchers/with_five_servers" $<TARGET_FILE:${target}>)
    elseif(name MATCHES "^2[12]_(sentinel|cluster)$")
        kunci_add_test(example.${name} LABEL example
            COMMAND bash "${PROJECT_SOURCE_DIR}/tests/support/launchers/with_${CMAKE_MATCH_1}" $<TARGET_FILE:${target}>)
    elseif(name STREQUAL "23_service")
        kunci_add_test(example.${name} LABEL example
            COMMAND bash "${PROJECT_SOURCE_DIR}/tests/support/launchers/with_sigterm" $<TARGET_FILE:${target}>)
    elseif(name STREQUAL "29_configured_service")
        kunci_add_test(example.${name} LABEL example
            COMMAND bash "${PROJECT_SOURCE_DIR}/tests/support/launchers/with_sigterm" $<TARGET_FILE:${target}> file)
    elseif(name STREQUAL "28_metrics")
        kunci_add_test(example.${name} LABEL example
            COMMAND bash "${PROJECT_SOURCE_DIR}/tests/support/launchers/with_scrapes" $<TARGET_FILE:${target}>)
    else()
        kunci_add_test(example.${name} LABEL ${label} REDIS COMMAND $<TARGET_FILE:${target}>)
    endif()
endforeach()
