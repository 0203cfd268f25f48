# The tests under AddressSanitizer and UndefinedBehaviorSanitizer, and the fuzzers.
include("${CMAKE_CURRENT_LIST_DIR}/sanitized.cmake")
set(KUNCI_SANITIZE address CACHE STRING "")
