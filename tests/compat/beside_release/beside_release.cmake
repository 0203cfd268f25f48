# The mutexes and periodic jobs, beside a process of the last release that takes plain locks.

kunci_add_suite_program(kunci_beside_release_tests compat/beside_release)
kunci_use_gtest(kunci_beside_release_tests)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # no other compiler builds a release
    kunci_discover(kunci_beside_release_tests released released)
endif()

set(actor kunci_actor_${KUNCI_LAST_RELEASE})
kunci_add_program_of_release(${actor} ${KUNCI_LAST_RELEASE} support/actor.cpp)
if(TARGET ${actor})
    kunci_needs(kunci_beside_release_tests KUNCI_ACTOR ${actor})
else()  # the tests then fail, and name this file
    target_compile_definitions(kunci_beside_release_tests PRIVATE KUNCI_ACTOR="needs-the-whole-git-history")
endif()
