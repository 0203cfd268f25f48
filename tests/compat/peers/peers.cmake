# Locks that are shared with the libraries of other languages. `tests/run peers` gets those, and sets the variable.
set(KUNCI_NODE_MODULES "" CACHE PATH "A node_modules with redlock and ioredis. Adds the suite peers")

if(KUNCI_NODE_MODULES)
    kunci_add_suite_program(kunci_peers_tests compat/peers)
    kunci_use_gtest(kunci_peers_tests)
    kunci_discover(kunci_peers_tests peers peers
        ENVIRONMENT "NODE_PATH=${KUNCI_NODE_MODULES}" WORKING_DIRECTORY "${CMAKE_CURRENT_LIST_DIR}")
endif()
