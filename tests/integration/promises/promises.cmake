# The promises and limits of the reference, on each kind of client. Include it after async.cmake.

kunci_add_gtest(integration/promises integration/promises/asio_clients.cpp
    integration/promises/blocking_clients.cpp integration/promises/callback_clients.cpp)
# Only this file includes the protocol, through LockAdmin. So a change of the protocol leaves the others alone.
set_source_files_properties(integration/promises/break_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_link_libraries(kunci_promises_tests PRIVATE kunci_asio $<TARGET_NAME_IF_EXISTS:kunci_no_function_check>)
if(KUNCI_LINKER_LACKS_WRAP)  # set by the toolchain files of tests/build/systems
    set_source_files_properties(integration/promises/moved_name_test.cpp PROPERTIES HEADER_FILE_ONLY ON)
else()
    target_link_options(kunci_promises_tests PRIVATE LINKER:--wrap=getaddrinfo)  # see moved_name_test.cpp
endif()
kunci_needs(kunci_promises_tests KUNCI_WALL_CLOCK_SHIM kunci_wall_clock_shim)
kunci_repeat_over_tls(promises "*/LossInTime.*/blocking_the_*:*/LossInTime.*/asio_the_*:*/Destructor.ends_*")
