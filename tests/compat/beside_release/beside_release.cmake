# The types that the last release lacks, beside a process of that release.

include(${PROJECT_SOURCE_DIR}/tests/support/cmake/releases.cmake)
kunci_add_suite_program(kunci_beside_release_tests compat/beside_release)
kunci_use_gtest(kunci_beside_release_tests)
kunci_discover(kunci_beside_release_tests released released)
add_dependencies(kunci_released kunci_beside_release_tests)

# The linters' build has clang++, and needs only the program above.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    kunci_add_program_of_release(kunci_actor_c4a466b c4a466b support/actor.cpp)
endif()
if(TARGET kunci_actor_c4a466b)
    target_link_libraries(kunci_actor_c4a466b PRIVATE kunci::hiredis_client)
    kunci_needs(kunci_beside_release_tests KUNCI_ACTOR kunci_actor_c4a466b)
else()  # the tests then fail, and name this file
    target_compile_definitions(kunci_beside_release_tests PRIVATE KUNCI_ACTOR="needs-g++-and-the-whole-git-history")
endif()
