# Test files, by the folder they are in: a file on disk that is not listed, or the reverse, is an error.
# GoogleTest where a suite checks one header or is repeated per implementation, Catch2 where it tells a story
# over the simulator or draws its input at random.

set(unit_tests
    acquire_verbs_test.cpp
    admission_test.cpp
    back_offs_test.cpp
    caller_test.cpp
    campaign_checker_test.cpp
    campaign_kinds_test.cpp
    channel_test.cpp
    client_state_test.cpp
    clock_test.cpp
    cluster_replies_test.cpp
    command_test.cpp
    ending_test.cpp
    errc_test.cpp
    failure_test.cpp
    fenced_call_test.cpp
    fenced_store_test.cpp
    fencing_vote_test.cpp
    hand_off_test.cpp
    holders_test.cpp
    lease_quorum_test.cpp
    lease_test.cpp
    line_test.cpp
    lock_key_test.cpp
    lock_loop_test.cpp
    lock_token_test.cpp
    master_choice_test.cpp
    moving_slot_test.cpp
    node_health_test.cpp
    owed_releases_test.cpp
    parse_time_test.cpp
    queue_entry_test.cpp
    queue_pace_test.cpp
    recent_queues_test.cpp
    redis_url_test.cpp
    refresh_queue_test.cpp
    release_queue_test.cpp
    reply_parser_test.cpp
    scripts_test.cpp
    send_window_test.cpp
    sentinel_query_test.cpp
    server_facts_test.cpp
    server_identities_test.cpp
    server_info_test.cpp
    several_keys_test.cpp
    shared_lease_test.cpp
    shortcuts_test.cpp
    silent_nodes_test.cpp
    slot_table_test.cpp
    small_bytes_test.cpp
    subscription_plan_test.cpp
    table_search_test.cpp
    tenure_test.cpp
    time_test.cpp
    timers_test.cpp
    token_kind_test.cpp
    translation_test.cpp
    url_list_test.cpp
    verdict_test.cpp
    wait_report_test.cpp
    wind_down_test.cpp
    wrong_node_test.cpp
    wrong_sentinel_test.cpp)

# Those that start threads.
set(threaded_unit_tests
    awaiting_test.cpp
    background_releaser_test.cpp
    callback_executor_test.cpp
    distributed_lock_test.cpp
    distributed_mutex_test.cpp
    faulty_connection_test.cpp
    fiber_test.cpp
    fork_deferred_test.cpp
    ghosts_test.cpp
    in_memory_server_test.cpp
    lock_guard_test.cpp
    loss_timer_test.cpp
    manual_clock_test.cpp
    os_test.cpp
    printable_test.cpp
    process_mark_test.cpp
    redlock_test.cpp
    redlock_tokens_test.cpp
    refresher_test.cpp
    small_mutex_test.cpp
    stall_meter_test.cpp
    submitting_test.cpp
    waiting_room_test.cpp)

set(conformance_tests
    connection_conformance_test.cpp
    dragonfly_lua_test.cpp
    lock_conformance_test.cpp
    mixed_scripts_test.cpp
    model_equals_redis_test.cpp
    other_scripts_test.cpp
    queue_scripts_test.cpp
    shared_scripts_test.cpp
    sorted_set_test.cpp)

set(integration_tests
    cluster_test.cpp
    connection_age_test.cpp
    credentials_test.cpp
    fault_bench_test.cpp
    fenced_store_test.cpp
    hiredis_connection_test.cpp
    holders_test.cpp
    host_names_test.cpp
    lock_test.cpp
    lone_master_test.cpp
    lost_packets_test.cpp
    pem_files_test.cpp
    redis_lock_test.cpp
    refusal_words_test.cpp
    released_options_test.cpp
    sentinel_test.cpp
    subscription_test.cpp
    tls_fork_test.cpp
    tls_test.cpp
    with_lock_test.cpp)

set(faults_tests
    burst_test.cpp
    cluster_test.cpp
    cluster_witnesses_test.cpp
    crowds_test.cpp
    durations_test.cpp
    errors_test.cpp
    failover_test.cpp
    fencing_test.cpp
    forks_test.cpp
    ghosts_test.cpp
    half_moved_slot_test.cpp
    hand_off_faults_test.cpp
    hand_off_redlock_test.cpp
    hand_off_test.cpp
    lock_delay_test.cpp
    process_life_test.cpp
    queue_upkeep_test.cpp
    recall_test.cpp
    redlock_test.cpp
    redundancy_test.cpp
    refreshing_test.cpp
    scripts_test.cpp
    sentinel_witnesses_test.cpp
    server_conditions_test.cpp
    sessions_test.cpp
    shared_connection_test.cpp
    shared_locks_test.cpp
    shared_mutex_test.cpp
    shared_redlock_test.cpp
    shared_servers_test.cpp
    shared_turns_test.cpp
    submissions_test.cpp
    transport_test.cpp
    unequal_clients_test.cpp
    waiting_test.cpp)

set(command_tests
    addresses_test.cpp
    cluster_test.cpp
    cluster_witness_test.cpp
    command_line_test.cpp
    complaints_test.cpp
    cron_test.cpp
    doctor_fuzz_test.cpp
    doctor_test.cpp
    inspect_test.cpp
    job_test.cpp
    leader_test.cpp
    listing_test.cpp
    nesting_test.cpp
    once_per_test.cpp
    refused_scripts_test.cpp
    rotation_test.cpp
    run_test.cpp
    schedule_test.cpp
    sentinel_test.cpp
    sentinel_witness_test.cpp
    settings_test.cpp
    sharing_test.cpp
    silence_test.cpp
    supervision_test.cpp
    terminal_test.cpp)

set(memory_tests
    held_locks_test.cpp
    in_memory_server_test.cpp
    lock_loop_test.cpp
    lone_caller_test.cpp
    out_of_memory_test.cpp)

set(simulation_tests
    hand_off_stories_test.cpp
    lock_stories_test.cpp
    simulated_stories_test.cpp
    simulation_test.cpp)

set(static_tests
    connection_archetype_test.cpp)

set(compile_fail_tests
    discarded_release.cpp
    discarded_try_lock.cpp
    guard_is_not_copyable.cpp
    number_is_not_a_time.cpp
    options_in_the_order_of_aa1be34.cpp
    string_is_not_a_token.cpp
    token_is_not_a_key.cpp)

if(KUNCI_SANITIZE STREQUAL "thread")
    set(unwatched_unit_tests ${unit_tests})  # one thread alone races with nobody
    set(unit_tests ${threaded_unit_tests})
else()
    list(APPEND unit_tests ${threaded_unit_tests})
endif()
kunci_check_list("${CMAKE_CURRENT_SOURCE_DIR}/unit" "*_test.cpp" ${unit_tests} ${unwatched_unit_tests})
list(TRANSFORM unit_tests PREPEND unit/)
foreach(folder conformance integration faults command memory simulation static)
    kunci_check_list("${CMAKE_CURRENT_SOURCE_DIR}/${folder}" "*_test.cpp" ${${folder}_tests})
    list(TRANSFORM ${folder}_tests PREPEND ${folder}/)
endforeach()
kunci_check_list("${CMAKE_CURRENT_SOURCE_DIR}/compile_fail" "*.cpp" ${compile_fail_tests} usual_mistakes.cpp)

include(${PROJECT_SOURCE_DIR}/cmake/kunci-test-frameworks.cmake)
target_include_directories(kunci_dev_settings INTERFACE "${CMAKE_CURRENT_SOURCE_DIR}")

kunci_add_gtest(unit SOURCES ${unit_tests})
# A cross toolchain has no Lua, and what a script does there is the same on each system. Elsewhere a test fails for want
# of Lua, and not the configuration: that is also the first step of an installation.
if(NOT CMAKE_CROSSCOMPILING)
    find_package(Lua 5.4 EXACT)
    if(NOT LUA_FOUND)
        kunci_add_test(conformance.needs_lua_5.4_from_liblua5.4-dev LABEL conformance COMMAND "${CMAKE_COMMAND}" -E false)
    endif()
endif()
if(LUA_FOUND)
    kunci_add_gtest(conformance SOURCES ${conformance_tests})
    target_include_directories(kunci_conformance_tests SYSTEM PRIVATE ${LUA_INCLUDE_DIR})
    target_link_libraries(kunci_conformance_tests PRIVATE ${LUA_LIBRARIES})
else()
    list(REMOVE_ITEM conformance_tests conformance/dragonfly_lua_test.cpp)
    kunci_add_gtest(conformance SOURCES ${conformance_tests})
    target_compile_definitions(kunci_conformance_tests PRIVATE KUNCI_TEST_WITHOUT_LUA)
endif()
if(TARGET kunci::hiredis)
    kunci_add_program(kunci_actor 20 support/actor.cpp)
    kunci_launcher_of(kunci_actor actor)
    if(KUNCI_WALL_CLOCK_SHIM)  # for a cross build: the servers that load it are this machine's
        add_library(kunci_wall_clock_shim MODULE IMPORTED)
        set_target_properties(kunci_wall_clock_shim PROPERTIES IMPORTED_LOCATION "${KUNCI_WALL_CLOCK_SHIM}")
    else()
        add_library(kunci_wall_clock_shim MODULE support/wall_clock_shim.cpp)
        target_link_libraries(kunci_wall_clock_shim PRIVATE ${CMAKE_DL_LIBS})
    endif()
    kunci_add_gtest(integration SOURCES ${integration_tests})
    kunci_add_gtest(faults SOURCES ${faults_tests})
    foreach(folder integration faults)
        kunci_needs(kunci_${folder}_tests KUNCI_ACTOR kunci_actor "${actor}")
        kunci_needs(kunci_${folder}_tests KUNCI_WALL_CLOCK_SHIM kunci_wall_clock_shim)
    endforeach()
    # Left out: what a test does in place of the first command, the handshake hears first.
    string(JOIN ":" heard_first *.sends_nothing_of_its_own_* *.reports_a_server_that_has_too_many_*
        *.gives_up_at_the_deadline_* *.keeps_the_deadline_while_it_authenticates)
    kunci_repeat_over_tls(integration "HiredisConnection.*:SentinelUrl.*:ClusterUrl.serves_*-${heard_first}")
    if(NOT KUNCI_SANITIZE)  # which has seen all of the connection by then
        kunci_repeat_over_tls(conformance "*/HiredisConnection.*:*/Redis")
        kunci_repeat_over_tls(faults "Transport.*:ProcessLife.*")
    endif()
    if(TARGET kunci_command)
        kunci_add_gtest(command SOURCES ${command_tests})
        target_link_libraries(kunci_command_tests PRIVATE nlohmann_json::nlohmann_json)
        kunci_needs(kunci_command_tests KUNCI_COMMAND kunci_command)
        kunci_needs(kunci_command_tests KUNCI_WALL_CLOCK_SHIM kunci_wall_clock_shim)
    endif()
    include(async/async.cmake)
    include(promises/promises.cmake)
    include(boost/boost.cmake)
    include(campaign/campaign.cmake)
    include(matrix/matrix.cmake)
    set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES "${CMAKE_CURRENT_SOURCE_DIR}/support/crowds.cmake")
endif()
if(NOT KUNCI_SANITIZE STREQUAL "thread")  # these have one thread, and fiber_test.cpp checks the fibers under it
    kunci_add_catch2(simulation SOURCES ${simulation_tests})
    if(KUNCI_SANITIZE)
        kunci_optimise(kunci_simulation_tests)
    endif()
    include(simulation/fencing_search.cmake)
    include(simulation/simulate.cmake)
endif()
include(systems/systems.cmake)
if(KUNCI_SANITIZE STREQUAL "address" AND CMAKE_CXX_COMPILER_ID MATCHES "Clang")
    include(fuzz/fuzz.cmake)
endif()

# What a sanitizer cannot change is left out of its build.
if(NOT KUNCI_SANITIZE)
    # A sanitizer brings its own operator new.
    kunci_add_gtest(memory SOURCES ${memory_tests} memory/allocations.cpp)
    target_link_libraries(kunci_memory_tests PRIVATE ${CMAKE_DL_LIBS})
    if(TARGET kunci::hiredis)
        include(faults/own_refresher.cmake)
        include(benchmark/benchmark.cmake)
        include(peers/peers.cmake)
        include(network/network.cmake)
    endif()
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # one compiler is enough
        include(mutants/mutants.cmake)
    endif()
    include(released/released.cmake)
    add_subdirectory(usage)
    add_subdirectory(consumer)
    include(static/static.cmake)
    include(pages/pages.cmake)
endif()

option(KUNCI_LINT "Add tests with the label lint: clang-format, clang-tidy" OFF)
if(KUNCI_LINT)
    include(${PROJECT_SOURCE_DIR}/cmake/kunci-lint.cmake)
endif()
