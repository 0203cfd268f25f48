# Programs that were written for a release keep compiling without a warning, and keep working. A file is named RELEASE_TOPIC.cpp.
#
# Do not adapt a file to the tree: if one fails, users' programs fail too. Check once that a new file passes with the headers of
# its own release, which `git archive RELEASE include` gives.

set(released_without_redis
    27c95ef_numbers.cpp
    27c95ef_options.cpp
    27c95ef_own_connection.cpp
    27c95ef_testing.cpp
    4c91b89_headers.cpp
    4c91b89_options.cpp
    9e9e210_options.cpp
    aa1be34_own_clock.cpp
    aa1be34_own_connection.cpp
    aa1be34_recall.cpp
    ab1d898_headers.cpp
    ab1d898_leader.cpp
    ab1d898_numbers.cpp
    ab1d898_options.cpp
    c4a466b_numbers.cpp
    c4a466b_options.cpp
    c4a466b_own_connection.cpp
    c4a466b_simulation.cpp
    c5b4313_headers.cpp
    c5b4313_numbers.cpp
    c5b4313_options.cpp)
# These need hiredis, but no server.
set(released_with_hiredis
    27c95ef_addresses.cpp
    4c91b89_addresses.cpp
    9e9e210_addresses.cpp
    9e9e210_headers.cpp
    9e9e210_work.cpp
    aa1be34_addresses.cpp
    ab1d898_addresses.cpp
    ab1d898_calls.cpp
    c4a466b_addresses.cpp
    c4a466b_headers.cpp
    c5b4313_addresses.cpp
    c5b4313_own_names.cpp)
set(released_with_redis
    27c95ef_storage.cpp
    4c91b89_admin.cpp
    4c91b89_event_loop.cpp
    4c91b89_mutexes.cpp
    4c91b89_storage.cpp
    9e9e210_event_loop.cpp
    9e9e210_own_connection.cpp
    9e9e210_sentinel.cpp
    9e9e210_storage.cpp
    9e9e210_urls.cpp
    aa1be34_locking.cpp
    ab1d898_event_loop.cpp
    ab1d898_several_keys.cpp
    ab1d898_shared.cpp
    ab1d898_storage.cpp
    c4a466b_admin.cpp
    c4a466b_callbacks.cpp
    c4a466b_locking.cpp
    c4a466b_storage.cpp
    c5b4313_cluster.cpp
    c5b4313_event_loop.cpp
    c5b4313_hand_off.cpp
    c5b4313_sentinel.cpp
    c5b4313_storage.cpp)
# These are compiled alone and without kunci::compiled, as all programs of 0.1.0 were.
set(released_header_only
    27c95ef_headers.cpp
    9e9e210_assert.cpp)
# These are only compiled, alone and as for kunci::prebuilt, where the headers include least.
set(released_prebuilt
    c4a466b_includes.cpp)
kunci_check_list("${CMAKE_CURRENT_LIST_DIR}" "[0-9a-f][0-9a-f][0-9a-f][0-9a-f]*.cpp" ${released_without_redis} ${released_with_hiredis}
    ${released_with_redis} ${released_header_only} ${released_prebuilt})

if(NOT TARGET kunci::hiredis)
    set(released_with_hiredis "")
    set(released_with_redis "")
    set(released_header_only "")
    set(released_prebuilt "")
endif()

# The other files become one program, which takes a third of the time to compile. So their `main` needs a `return`, and their
# names must differ.
set(released_includes "")
set(released_calls "")
foreach(file IN LISTS released_without_redis released_with_hiredis released_with_redis)
    cmake_path(GET file STEM name)
    set(redis "")
    set(launcher "")
    set(arguments "argc - 1, argv + 1")
    if(name MATCHES "_(sentinel|cluster)$")
        set(launcher bash "${PROJECT_SOURCE_DIR}/tests/support/launchers/with_${CMAKE_MATCH_1}")
    elseif(file IN_LIST released_with_redis)
        set(redis REDIS)
    else()
        set(arguments "")
    endif()
    string(APPEND released_includes "#define main main_${name}\n#include \"compat/released/${file}\"\n#undef main\n")
    string(APPEND released_calls "    if (name == \"${name}\") return main_${name}(${arguments});\n")
    kunci_add_test(released.${name} LABEL released ${redis} COMMAND ${launcher} $<TARGET_FILE:kunci_released> ${name})
endforeach()
configure_file("${CMAKE_CURRENT_LIST_DIR}/together.cpp.in" released/together.cpp @ONLY)
kunci_add_program(kunci_released 20 "${CMAKE_CURRENT_BINARY_DIR}/released/together.cpp")
target_link_libraries(kunci_released PRIVATE kunci_asio)

foreach(file IN LISTS released_header_only)
    cmake_path(GET file STEM name)
    kunci_add_program(kunci_released_${name} 20 HEADER_ONLY compat/released/${file})
    kunci_add_test(released.${name} LABEL released COMMAND $<TARGET_FILE:kunci_released_${name}>)
endforeach()

foreach(file IN LISTS released_prebuilt)
    cmake_path(GET file STEM name)
    add_library(kunci_released_${name} OBJECT compat/released/${file})
    target_link_libraries(kunci_released_${name} PRIVATE kunci::hiredis kunci_dev_settings)
    target_compile_definitions(kunci_released_${name} PRIVATE KUNCI_COMPILED KUNCI_PREBUILT)
    kunci_suite_needs(released kunci_released_${name})
endforeach()

set(released_scripts 4c91b89_command.sh 9e9e210_command.sh ab1d898_command.sh c4a466b_command.sh c5b4313_command.sh)
kunci_check_list("${CMAKE_CURRENT_LIST_DIR}" "*_command.sh" ${released_scripts})
if(TARGET kunci_command)
    foreach(file IN LISTS released_scripts)
        cmake_path(GET file STEM name)
        kunci_add_test(released.${name} LABEL released REDIS
            COMMAND bash "${CMAKE_CURRENT_LIST_DIR}/${file}" $<TARGET_FILE:kunci_command>)
    endforeach()
endif()

# The campaigns with the last release belong to this suite, too.
if(TARGET kunci::hiredis AND NOT CMAKE_CROSSCOMPILING)
    include("${CMAKE_CURRENT_LIST_DIR}/../beside_release/beside_release.cmake")
endif()
