cmake_minimum_required(VERSION 3.20)
project(consumer LANGUAGES CXX)
include(../consumer.cmake)

find_package(kunci 0.1 REQUIRED)  # the first release: every later one must do
if(TARGET kunci::hiredis)
    message(FATAL_ERROR "kunci::hiredis is there although nobody asked for it")
endif()
consumer(kunci::kunci)
