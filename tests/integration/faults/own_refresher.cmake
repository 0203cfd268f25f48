# A guard with a refresher of its own is tested as one that shares it: by the same tests, with the other default.
set(options_header ${PROJECT_SOURCE_DIR}/include/kunci/lock_options.hpp)
set(other_default "${CMAKE_CURRENT_BINARY_DIR}/own_refresher")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${options_header})
file(READ ${options_header} text)
string(REPLACE "own_refresher = false" "own_refresher = true" text_of_other "${text}")
if(text_of_other STREQUAL text)
    message(FATAL_ERROR "own_refresher.cmake finds no default to change in ${options_header}")
endif()
file(CONFIGURE OUTPUT "${other_default}/kunci/lock_options.hpp" CONTENT "${text_of_other}" @ONLY)

kunci_add_gtest(own_refresher unit/api/lock_guard_test.cpp integration/faults/refreshing_test.cpp)
target_include_directories(kunci_own_refresher_tests BEFORE PRIVATE "${other_default}")
