# Everything, with g++: the tests, the examples, the command and libkunci.a.
include("${CMAKE_CURRENT_LIST_DIR}/common.cmake")
set(CMAKE_CXX_COMPILER g++ CACHE STRING "")
set(KUNCI_BUILD_COMMAND ON CACHE STRING "")
set(KUNCI_BUILD_PREBUILT ON CACHE BOOL "")
