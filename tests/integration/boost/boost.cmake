# Boost.Asio and Boost.Redis, against real servers. `tests/run boost` gets Boost if the system has none.

include("${PROJECT_SOURCE_DIR}/cmake/kunci-find-boost.cmake")
if(TARGET kunci_boost_redis)
    kunci_add_gtest(integration/boost)
    # The other files use the short names, which are ambiguous with both Asios.
    set_source_files_properties(integration/boost/both_asios_test.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
    target_link_libraries(kunci_boost_tests PRIVATE kunci_boost_redis kunci_asio)
endif()
