# Programs that were written for a release keep compiling without a warning, and keep working. A file is named RELEASE_TOPIC.cpp.
#
# Do not adapt a file to the tree: if one fails, users' programs fail too. Check once that a new file passes with the headers of
# its own release, which `git archive RELEASE include` gives.

set(released_without_redis
    27c95ef_numbers.cpp
    27c95ef_options.cpp
    27c95ef_own_connection.cpp
    27c95ef_testing.cpp
    aa1be34_own_clock.cpp
    aa1be34_own_connection.cpp
    aa1be34_recall.cpp)
set(released_with_redis
    27c95ef_storage.cpp
    aa1be34_locking.cpp)
# These are compiled alone and without kunci::compiled, as all programs of the releases were.
set(released_header_only
    27c95ef_headers.cpp)
kunci_check_list("${CMAKE_CURRENT_LIST_DIR}" "*.cpp" ${released_without_redis} ${released_with_redis}
    ${released_header_only})

if(NOT TARGET kunci::hiredis)
    set(released_with_redis "")
    set(released_header_only "")
endif()

# The other files become one program, which takes a third of the time to compile. So their `main` needs a `return`, and their
# names must differ.
set(released_includes "")
set(released_calls "")
foreach(file IN LISTS released_without_redis released_with_redis)
    cmake_path(GET file STEM name)
    if(file IN_LIST released_with_redis)
        set(redis REDIS)
        set(arguments "argc - 1, argv + 1")
    else()
        set(redis "")
        set(arguments "")
    endif()
    string(APPEND released_includes "#define main main_${name}\n#include \"released/${file}\"\n#undef main\n")
    string(APPEND released_calls "    if (name == \"${name}\") return main_${name}(${arguments});\n")
    kunci_add_test(released.${name} LABEL released ${redis} COMMAND $<TARGET_FILE:kunci_released> ${name})
endforeach()
configure_file("${CMAKE_CURRENT_LIST_DIR}/together.cpp.in" released/together.cpp @ONLY)
kunci_add_program(kunci_released 20 "${CMAKE_CURRENT_BINARY_DIR}/released/together.cpp")

foreach(file IN LISTS released_header_only)
    cmake_path(GET file STEM name)
    kunci_add_program(kunci_released_${name} 20 HEADER_ONLY released/${file})
    add_dependencies(kunci_released kunci_released_${name})
    kunci_add_test(released.${name} LABEL released COMMAND $<TARGET_FILE:kunci_released_${name}>)
endforeach()
