# Everything that kunci does, once, on a real server. It runs with the other tests, and on each server of tests/matrix/run.
set(matrix_tests
    acknowledged_test.cpp
    features_test.cpp
    kinds_test.cpp
    own_commands_test.cpp
    proxy_errors_test.cpp
    refusals_test.cpp
    refused_scripts_test.cpp)
kunci_check_list("${CMAKE_CURRENT_LIST_DIR}" "*_test.cpp" ${matrix_tests} real_proxies_test.cpp)
list(TRANSFORM matrix_tests PREPEND matrix/)
kunci_add_gtest(matrix SOURCES ${matrix_tests})
target_link_libraries(kunci_matrix_tests PRIVATE kunci_asio)

# These need the proxies' programs. So ctest does not know them, and only tests/matrix/run starts them.
if(NOT KUNCI_SANITIZE)
    kunci_add_program(kunci_proxies_tests 20 matrix/real_proxies_test.cpp)
    target_link_libraries(kunci_proxies_tests PRIVATE GTest::gtest GTest::gtest_main kunci_asio)
endif()
