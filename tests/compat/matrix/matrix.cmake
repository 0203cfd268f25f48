# Everything that kunci does, once, on a real server. It runs with the other tests, and on each server of `run`.
kunci_add_gtest(compat/matrix)
target_link_libraries(kunci_matrix_tests PRIVATE kunci_asio)

# These need the proxies' programs. So ctest does not know them, and only tests/compat/matrix/run starts them.
if(NOT KUNCI_SANITIZE)
    kunci_add_test_program(kunci_proxies_tests compat/matrix/real_proxies.cpp)
    target_link_libraries(kunci_proxies_tests PRIVATE kunci_gtest_main kunci_asio)
endif()
