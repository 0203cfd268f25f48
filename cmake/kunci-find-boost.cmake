# kunci_boost and kunci_boost_redis: Boost 1.90 or newer, for the project's own tests and examples. They do not
# exist without it. Programs of users bring their own.
include_guard(GLOBAL)

find_path(KUNCI_BOOST_INCLUDE_DIR boost/redis/connection.hpp DOC "The folder with boost/ of Boost 1.90 or newer")
find_package(OpenSSL QUIET)  # Boost.Redis includes it even if it never speaks TLS
if(NOT KUNCI_BOOST_INCLUDE_DIR OR NOT OpenSSL_FOUND)
    return()
endif()
file(STRINGS "${KUNCI_BOOST_INCLUDE_DIR}/boost/version.hpp" boost_version REGEX "^#define BOOST_VERSION ")
string(REGEX MATCH "[0-9]+" boost_version "${boost_version}")
if(boost_version LESS 109000)
    return()
endif()

add_library(kunci_boost INTERFACE)
target_include_directories(kunci_boost SYSTEM INTERFACE "${KUNCI_BOOST_INCLUDE_DIR}")
target_link_libraries(kunci_boost INTERFACE OpenSSL::SSL Threads::Threads)

# The sources of Boost.Redis, compiled once.
file(CONFIGURE OUTPUT "${PROJECT_BINARY_DIR}/boost_redis.cpp" CONTENT "#include <boost/redis/src.hpp>\n")
add_library(kunci_boost_redis STATIC EXCLUDE_FROM_ALL "${PROJECT_BINARY_DIR}/boost_redis.cpp")
target_link_libraries(kunci_boost_redis PUBLIC kunci_boost PRIVATE kunci_dev_settings)
set_target_properties(kunci_boost_redis PROPERTIES CXX_STANDARD 23 CXX_EXTENSIONS OFF)
