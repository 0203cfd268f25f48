# The unit tests: a program for each folder, such as kunci_unit_protocol_node_tests for protocol/node/. So a change to
# one class is tested without building the rest. The target kunci_unit_tests builds them all.

# Only these make clients. The others do not wait for the engine, which takes longest to compile.
set(folders_with_engine api loop tasks testing)
# Only these are worth a run under ThreadSanitizer. The others are built there only by their own names.
set(folders_with_threads api detail support tasks testing threads)

file(GLOB_RECURSE folders CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_LIST_DIR}" "${CMAKE_CURRENT_LIST_DIR}/*_test.cpp")
list(FILTER folders INCLUDE REGEX /)
list(TRANSFORM folders REPLACE "/[^/]*$" "")
list(REMOVE_DUPLICATES folders)

add_custom_target(kunci_unit_tests)
foreach(folder IN LISTS folders)
    if(folder IN_LIST folders_with_engine)
        kunci_add_gtest(unit/${folder})
    else()
        kunci_add_gtest(unit/${folder} HEADER_ONLY)
    endif()
    string(REPLACE / _ target kunci_unit_${folder}_tests)
    if(KUNCI_SANITIZE STREQUAL "thread" AND NOT folder IN_LIST folders_with_threads)
        set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
    else()
        add_dependencies(kunci_unit_tests ${target})
    endif()
endforeach()
