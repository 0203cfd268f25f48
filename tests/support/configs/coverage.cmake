# Counts how often each line runs, for llvm-cov. `tests/run --coverage` runs the tests so, and writes the report.
include("${CMAKE_CURRENT_LIST_DIR}/clang.cmake")
set(KUNCI_BUILD_EXAMPLES OFF CACHE BOOL "")
set(KUNCI_BUILD_COMMAND ON CACHE STRING "")
set(KUNCI_COVERAGE ON CACHE BOOL "")
