# kunci::compiled: the engine as a static library, with HiredisConnection where there is kunci::hiredis. Used by kunci's own
# build and, installed with it, by kunci-config.cmake.
#
# It is built from source in the user's build, and only if something links it. So it has the user's flags, which
# matters because types of the standard library cross its interface. kunci-prebuilt.cmake is the way with a binary.

if(TARGET kunci::compiled)
    return()
endif()

function(kunci_add_engine target)
    add_library(${target} STATIC EXCLUDE_FROM_ALL "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/kunci.cpp")
    # A shared library may link it. A scan for modules would need clang-scan-deps, and find none.
    set_target_properties(${target} PROPERTIES POSITION_INDEPENDENT_CODE ON CXX_SCAN_FOR_MODULES OFF)
    target_compile_definitions(${target} PUBLIC KUNCI_COMPILED)
    target_link_libraries(${target} PUBLIC kunci::kunci)
    # The Redis client has a source of its own, so that two cores can share the work. A third would add more than it saves.
    target_compile_definitions(${target} PRIVATE KUNCI_NO_HIREDIS)
    if(TARGET kunci::hiredis)
        target_sources(${target} PRIVATE "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/kunci-hiredis.cpp")
        target_link_libraries(${target} PRIVATE kunci::hiredis)
    endif()
endfunction()
kunci_add_engine(kunci_compiled)

# With an alias, users could not export a library of their own that links it.
add_library(kunci::compiled INTERFACE IMPORTED GLOBAL)
target_link_libraries(kunci::compiled INTERFACE kunci_compiled)
