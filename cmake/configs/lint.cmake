# clang-format and clang-tidy, as the tests with the label lint. They need no build.
include("${CMAKE_CURRENT_LIST_DIR}/clang.cmake")
set(CMAKE_EXPORT_COMPILE_COMMANDS ON CACHE BOOL "")
set(KUNCI_BUILD_COMMAND ON CACHE STRING "")
set(KUNCI_LINT ON CACHE BOOL "")
