# What the configurations of this folder share. Each is an initial cache for work on kunci, which tests/run uses too:
#     cmake -C tests/support/configs/gcc.cmake -B build/dev -G Ninja
# It sets only what a build folder has not set yet. Add --fresh to start again.

set(CMAKE_COMPILE_WARNING_AS_ERROR ON CACHE BOOL "Make the compiler's warnings errors")
# A missing library stops the configuration, instead of leaving its tests out.
set(KUNCI_WITH_HIREDIS ON CACHE STRING "")
set(KUNCI_WITH_TLS ON CACHE STRING "")

# Both link faster than GNU ld. The tests of the packages still use it.
find_program(kunci_linker NAMES ld.lld ld.gold NO_CACHE)
if(NOT DEFINED ENV{LDFLAGS} AND kunci_linker MATCHES "ld\\.(lld|gold)$")
    set(CMAKE_EXE_LINKER_FLAGS "-fuse-ld=${CMAKE_MATCH_1}" CACHE STRING "")
endif()
