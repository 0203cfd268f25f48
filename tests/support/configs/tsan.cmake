# The tests under ThreadSanitizer.
include("${CMAKE_CURRENT_LIST_DIR}/sanitized.cmake")
set(KUNCI_SANITIZE thread CACHE STRING "")
