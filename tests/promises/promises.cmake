# The promises and limits of the reference, on each kind of client. Include it after async.cmake.

set(promises_tests
    destructor_test.cpp
    durations_test.cpp
    exclusion_test.cpp
    forks_test.cpp
    last_event_test.cpp
    leader_test.cpp
    leftovers_test.cpp
    limits_test.cpp
    lines_test.cpp
    loss_test.cpp
    other_holders_test.cpp
    outcomes_test.cpp
    quorum_test.cpp
    refreshing_test.cpp
    room_test.cpp
    service_end_test.cpp
    several_keys_test.cpp
    strands_test.cpp)
kunci_check_list("${CMAKE_CURRENT_LIST_DIR}" "*_test.cpp" ${promises_tests})
list(APPEND promises_tests asio_clients.cpp blocking_clients.cpp)
list(TRANSFORM promises_tests PREPEND promises/)

kunci_add_gtest(promises SOURCES ${promises_tests})
target_link_libraries(kunci_promises_tests PRIVATE kunci_asio $<TARGET_NAME_IF_EXISTS:kunci_no_function_check>)
kunci_needs(kunci_promises_tests KUNCI_WALL_CLOCK_SHIM kunci_wall_clock_shim)
if(NOT KUNCI_SANITIZE)
    kunci_repeat_over_tls(promises "*/LossInTime.*/blocking_the_*:*/LossInTime.*/asio_the_*:*/Destructor.ends_*")
endif()
