# Embeds kunci, and installs its targets by rules of its own, with the file sets of 0.4.0.
cmake_minimum_required(VERSION 3.24)
project(outer LANGUAGES CXX)

add_subdirectory("${KUNCI_SOURCE}" kunci EXCLUDE_FROM_ALL)  # so its own rules install nothing
install(TARGETS kunci kunci_hiredis FILE_SET HEADERS FILE_SET inner_headers)
install(CODE [[
    foreach(header kunci.hpp hiredis.hpp asio.hpp detail/standard.hpp engine/redis/poller.hpp)
        if(NOT EXISTS "${CMAKE_INSTALL_PREFIX}/include/kunci/${header}")
            message(FATAL_ERROR "${header} is not installed")
        endif()
    endforeach()]])
