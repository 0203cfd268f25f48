# Read by ctest, which alone knows the single tests. Beside others a time would say nothing.
foreach(test IN LISTS kunci_command_tests_TESTS)
    if(test MATCHES "15_ms")
        set_tests_properties("${test}" PROPERTIES RUN_SERIAL ON LABELS "command;timed")
    endif()
endforeach()
