# The public face: programs as users write them, compiled as they are and compared with what they promise.

set(usage_with_redis checkout.cpp cron.cpp fencing.cpp manual.cpp semaphore.cpp several_keys.cpp shared_lock.cpp
    std_mutex.cpp)
set(usage_with_five_servers redlock.cpp)
set(usage_without_redis unit_test_your_app.cpp)
kunci_check_list("${CMAKE_CURRENT_SOURCE_DIR}" "*.cpp" ${usage_with_redis} ${usage_with_five_servers}
    ${usage_without_redis} boost_redis.cpp completion_tokens.cpp coroutines.cpp)

function(kunci_add_usage file standard)
    cmake_path(GET file STEM name)
    set(target kunci_usage_${name}_${standard})
    if(target MATCHES "cron_20|redlock_23")  # each compiles the engine anew, so one for each standard
        set(mode HEADER_ONLY)
    endif()
    kunci_add_program(${target} ${standard} ${mode} ${file})
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-O2>)  # g++ gives some warnings only when it optimises
    add_dependencies(kunci_usage ${target})
    kunci_add_test(usage.${name}_${standard} LABEL usage ${ARGN}
        COMMAND ${KUNCI_REPEAT_AFTER_STALL} bash "${CMAKE_CURRENT_SOURCE_DIR}/run-usage.sh" ${name} $<TARGET_FILE:${target}>)
endfunction()

add_custom_target(kunci_usage)
foreach(standard 20 23)
    foreach(file IN LISTS usage_without_redis)
        kunci_add_usage(${file} ${standard})
    endforeach()
    if(TARGET kunci::hiredis)
        foreach(file IN LISTS usage_with_redis)
            kunci_add_usage(${file} ${standard} REDIS)
        endforeach()
        foreach(file IN LISTS usage_with_five_servers)
            kunci_add_usage(${file} ${standard})
        endforeach()
    endif()
endforeach()

# Each of these is compiled once and unoptimised, because Asio is slow to compile.
function(kunci_add_async_usage name standard library group label)
    set(target kunci_usage_${name}_${standard})
    kunci_add_program(${target} ${standard} ${ARGN} ${name}.cpp)
    target_link_libraries(${target} PRIVATE ${library})
    add_dependencies(${group} ${target})
    kunci_add_test(usage.${name}_${standard} LABEL ${label} REDIS
        COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/run-usage.sh" ${name} $<TARGET_FILE:${target}>)
endfunction()

if(TARGET kunci::hiredis)
    kunci_add_async_usage(coroutines 20 kunci_asio kunci_usage usage)
    set_tests_properties(usage.coroutines_20 PROPERTIES RUN_SERIAL ON)  # its TTL is only 300 ms
    kunci_add_async_usage(completion_tokens 23 kunci_asio kunci_usage usage HEADER_ONLY)
endif()
if(TARGET kunci_boost)
    kunci_add_async_usage(boost_redis 20 kunci_boost kunci_with_boost boost)
endif()
