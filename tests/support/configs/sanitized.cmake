# What asan.cmake and tsan.cmake share.
include("${CMAKE_CURRENT_LIST_DIR}/clang.cmake")
set(KUNCI_BUILD_EXAMPLES OFF CACHE BOOL "")
set(KUNCI_BUILD_COMMAND OFF CACHE STRING "")
