# The mutexes and periodic jobs, beside a process of the last release that takes plain locks.

kunci_add_suite_program(kunci_beside_release_tests compat/beside_release)
kunci_use_gtest(kunci_beside_release_tests)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # no other compiler builds a release
    kunci_discover(kunci_beside_release_tests released released)
endif()

kunci_add_program_of_release(kunci_actor_of_release support/actor.cpp)
kunci_needs_release(kunci_beside_release_tests KUNCI_ACTOR kunci_actor_of_release)
