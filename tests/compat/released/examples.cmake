# Each example of the last release compiles against the tree, and runs. Their targets and tests have the names of the
# tree's, so they get a build of their own, in which they take the place of the tree's examples.

option(KUNCI_EXAMPLES_OF_RELEASE "Build the examples of the last release; needs KUNCI_BUILD_EXAMPLES=OFF" OFF)
if(KUNCI_EXAMPLES_OF_RELEASE)
    if(NOT TARGET kunci_release)
        message(FATAL_ERROR "kunci: the examples of the last release need g++, and a clone with the whole history")
    endif()
    # Their list passes C++20 to kunci_add_program, which takes no standard. The sources are unchanged.
    set(path "${KUNCI_RELEASE_DIR}/examples/CMakeLists.txt")
    file(READ "${path}" text)
    string(REGEX REPLACE "(kunci_add_program\\([^ ]+) 20 " "\\1 " upgraded "${text}")
    if(NOT upgraded STREQUAL text)
        file(WRITE "${path}" "${upgraded}")
    endif()
    add_subdirectory("${KUNCI_RELEASE_DIR}/examples" examples)
    # Their own list has no test for these two. hello takes no URL, so it is only compiled.
    kunci_suite_needs(example kunci_example_hello)
    kunci_add_test(example.cron_worker LABEL example REDIS COMMAND sh -c [[exec "$0" "$1" web-1 0.1]] $<TARGET_FILE:cron_worker>)
    if(TARGET kunci_example_boost_redis)
        kunci_suite_needs(example kunci_example_boost_redis)
    endif()
elseif(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND NOT CMAKE_CROSSCOMPILING)  # no other build has the release
    kunci_add_test(released_examples.compile_and_run LABEL released_examples
        COMMAND "${CMAKE_CTEST_COMMAND}" --build-and-test "${PROJECT_SOURCE_DIR}" released_examples
            --build-generator "${CMAKE_GENERATOR}" --build-noclean --build-target kunci_example_tests
            --build-options -DKUNCI_EXAMPLES_OF_RELEASE=ON -DKUNCI_BUILD_EXAMPLES=OFF
                "-DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER}" "-DCMAKE_INCLUDE_PATH=${CMAKE_INCLUDE_PATH}"
                "-DCMAKE_COMPILE_WARNING_AS_ERROR=${CMAKE_COMPILE_WARNING_AS_ERROR}" "-DKUNCI_GRPC_EXAMPLE=${KUNCI_GRPC_EXAMPLE}"
            --test-command "${CMAKE_CTEST_COMMAND}" -R "^example\\." --output-on-failure --no-tests=error)
    set_tests_properties(released_examples.compile_and_run PROPERTIES RUN_SERIAL ON TIMEOUT 3600)  # it uses all cores
endif()
