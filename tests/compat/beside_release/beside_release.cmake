# Processes of the last release and of the tree share servers, and each reads what the other has stored.
# The campaigns with the release belong to the suite `released`, too.

set(tests kunci_beside_release_tests)
kunci_add_suite_program(${tests} compat/beside_release)
kunci_use_gtest(${tests})
target_link_libraries(${tests} PRIVATE nlohmann_json::nlohmann_json)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # no other compiler builds the release
    kunci_discover(${tests} released released)
endif()
kunci_needs(${tests} KUNCI_WALL_CLOCK_SHIM kunci_frozen_clock_shim)

kunci_add_test_program(kunci_party compat/beside_release/party.cpp)
kunci_needs(${tests} KUNCI_PARTY kunci_party)
kunci_add_program_of_release(kunci_party_of_release compat/beside_release/party.cpp)
kunci_needs_release(${tests} KUNCI_PARTY_OF_RELEASE kunci_party_of_release)

kunci_needs(${tests} KUNCI_COMMAND kunci_command)
if(TARGET kunci_release)
    file(GLOB_RECURSE sources "${KUNCI_RELEASE_DIR}/examples/kunci/*.cpp")
    kunci_add_program_of_release(kunci_command_of_release ${sources})
    set_target_properties(kunci_command_of_release PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
    target_compile_options(kunci_command_of_release PRIVATE -O0 -w)
    target_compile_definitions(kunci_command_of_release PRIVATE KUNCI_VERSION_STRING="${KUNCI_RELEASE_VERSION}")
    target_link_libraries(kunci_command_of_release PRIVATE nlohmann_json::nlohmann_json)
endif()
kunci_needs_release(${tests} KUNCI_COMMAND_OF_RELEASE kunci_command_of_release)
