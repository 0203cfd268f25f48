# Scenarios on a network that drops packets in silence: one test for each line of `list`.
kunci_add_test_program(kunci_network_worker stress/network/worker.cpp)
target_link_libraries(kunci_network_worker PRIVATE kunci_asio)

if(TARGET kunci_command AND KUNCI_HAS_TLS AND CMAKE_SYSTEM_NAME STREQUAL "Linux" AND NOT CMAKE_CROSSCOMPILING)
    add_dependencies(kunci_network_worker kunci_command)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${CMAKE_CURRENT_LIST_DIR}/list")
    file(STRINGS "${CMAKE_CURRENT_LIST_DIR}/list" scenarios REGEX "^[a-z]")
    foreach(line IN LISTS scenarios)
        string(REGEX MATCHALL "[^ ]+" columns "${line}")
        list(POP_FRONT columns name label seconds)
        kunci_add_test(network.${name} LABEL ${label}
            COMMAND ${KUNCI_REPEAT_AFTER_STALL} "${CMAKE_CURRENT_LIST_DIR}/run.py" ${name}
                --worker $<TARGET_FILE:kunci_network_worker> --command $<TARGET_FILE:kunci_command>
                --logs "${CMAKE_CURRENT_BINARY_DIR}/network")
        set_tests_properties(network.${name} PROPERTIES COST ${seconds})
    endforeach()
    kunci_add_test(network.rules_work LABEL network
        COMMAND /usr/bin/python3 -B "${CMAKE_CURRENT_LIST_DIR}/rules_test.py")
endif()
