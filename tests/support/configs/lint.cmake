# clang-format, clang-tidy and actionlint, as the suites lint and analyzer. They need gRPC, actionlint and Boost 1.90.
# `tests/run --lint` gets them. KUNCI_ACTIONLINT and KUNCI_BOOST_INCLUDE_DIR may name the last two.
include("${CMAKE_CURRENT_LIST_DIR}/clang.cmake")
set(CMAKE_EXPORT_COMPILE_COMMANDS ON CACHE BOOL "")
set(KUNCI_BUILD_COMMAND ON CACHE STRING "")
set(KUNCI_GRPC_EXAMPLE ON CACHE BOOL "")
set(KUNCI_LINT ON CACHE BOOL "")
