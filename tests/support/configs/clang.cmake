# Everything, with clang++. It needs the libstdc++ of g++ 16. Where that is not the system's, run `tests/run --setup`, and
# put build/tools/clang first on the PATH.
include("${CMAKE_CURRENT_LIST_DIR}/common.cmake")
set(CMAKE_CXX_COMPILER clang++-22 CACHE STRING "")
