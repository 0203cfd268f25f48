# Gives the tests their environment, so that a plain ctest works. kunci_set_for_tests keeps what the caller has set.

set(kunci_environment "")
# kunci_set_for_tests(<variable> <value>)
function(kunci_set_for_tests variable value)
    string(APPEND kunci_environment "if(\"\$ENV{${variable}}\" STREQUAL \"\")\n    set(ENV{${variable}} [[${value}]])\nendif()\n")
    set(kunci_environment "${kunci_environment}" PARENT_SCOPE)
endfunction()

# Debian's package redis-tools has the server without its service, under another name. See prepare_redis_server in
# dev-tools.sh.
find_program(kunci_redis_server redis-server NO_CACHE)
find_program(kunci_redis_check_rdb redis-check-rdb NO_CACHE)
if(NOT kunci_redis_server AND kunci_redis_check_rdb)
    file(CREATE_LINK "${kunci_redis_check_rdb}" "${PROJECT_BINARY_DIR}/redis-server" SYMBOLIC)
    kunci_set_for_tests(KUNCI_TEST_REDIS_SERVER "${PROJECT_BINARY_DIR}/redis-server")
endif()

# Nearly each test starts a server, and would wait 1.5 s for its first lock. The tests of that wait switch it on.
kunci_set_for_tests(KUNCI_RESTART_GRACE off)

if(KUNCI_BRIEF_TESTS)
    kunci_set_for_tests(KUNCI_TEST_BRIEF 1)
else()  # a variable that was left over in the shell must not shorten the full check
    string(APPEND kunci_environment "unset(ENV{KUNCI_TEST_BRIEF})\n")
endif()

if(KUNCI_SANITIZE STREQUAL "thread")
    kunci_set_for_tests(TSAN_OPTIONS atexit_sleep_ms=100)  # a second otherwise, for each of hundreds of tests
elseif(KUNCI_SANITIZE STREQUAL "address")
    kunci_set_for_tests(UBSAN_OPTIONS print_stacktrace=1)
endif()

# ctest reads this file before it starts a test, and each test inherits the environment of ctest.
file(WRITE "${PROJECT_BINARY_DIR}/test-environment.cmake" "${kunci_environment}")
set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES "${PROJECT_BINARY_DIR}/test-environment.cmake")
