# What asan.cmake and tsan.cmake share.
include("${CMAKE_CURRENT_LIST_DIR}/clang.cmake")
set(CMAKE_CXX_FLAGS -g1 CACHE STRING "")  # line numbers for the reports
set(KUNCI_BUILD_EXAMPLES OFF CACHE BOOL "")
set(KUNCI_BUILD_COMMAND OFF CACHE STRING "")
