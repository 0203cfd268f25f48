# Everything, with clang++.
include("${CMAKE_CURRENT_LIST_DIR}/common.cmake")
set(CMAKE_CXX_COMPILER clang++-22 CACHE STRING "")
