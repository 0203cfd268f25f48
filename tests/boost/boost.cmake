# Boost.Asio and Boost.Redis, against real servers. `tests/run --boost` gets Boost if the system has none.

set(boost_tests
    both_asios_test.cpp
    connection_test.cpp
    locks_test.cpp)
kunci_check_list("${CMAKE_CURRENT_LIST_DIR}" "*_test.cpp" ${boost_tests})
list(TRANSFORM boost_tests PREPEND boost/)

include("${PROJECT_SOURCE_DIR}/cmake/kunci-find-boost.cmake")
if(TARGET kunci_boost_redis)
    # The other files use the short names, which are ambiguous with both Asios.
    kunci_add_gtest(boost SOURCES ${boost_tests} APART boost/both_asios_test.cpp)
    target_link_libraries(kunci_boost_tests PRIVATE kunci_boost_redis kunci_asio)
    add_dependencies(kunci_with_boost kunci_boost_tests)
endif()
