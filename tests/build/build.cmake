# What is checked with next to nothing of kunci being run.

# Mostly static_asserts: compiling is the test.
kunci_add_gtest(build/static)

# Every header for users compiles alone, with no more than its target gives.
add_custom_target(kunci_headers_alone)
kunci_suite_needs(static kunci_headers_alone)
function(kunci_compile_alone library)
    set(headers ${ARGN})
    list(FILTER headers EXCLUDE REGEX "/(detail/|impl/|engine/|simulation/|src\\.hpp)")
    list(TRANSFORM headers REPLACE "^include/" "")
    add_library(${library}_each_header OBJECT EXCLUDE_FROM_ALL)
    target_link_libraries(${library}_each_header PRIVATE ${library})
    foreach(header IN LISTS headers)
        set(source "${CMAKE_CURRENT_BINARY_DIR}/alone/${header}.cxx")
        file(CONFIGURE OUTPUT "${source}" CONTENT "#include <@header@>\n" @ONLY)
        target_sources(${library}_each_header PRIVATE "${source}")
    endforeach()
    add_dependencies(kunci_headers_alone ${library}_each_header)
endfunction()
kunci_compile_alone(kunci ${KUNCI_CORE_HEADERS})
if(TARGET kunci::hiredis)
    kunci_compile_alone(kunci_hiredis ${KUNCI_HIREDIS_HEADERS})
endif()
# Usually built before (tests/run does), so that this has nothing left to do.
add_test(NAME static.headers_compile_alone
    COMMAND "${CMAKE_COMMAND}" --build "${PROJECT_BINARY_DIR}" --target kunci_headers_alone)
set_tests_properties(static.headers_compile_alone PROPERTIES LABELS static TIMEOUT ${KUNCI_HANG_LIMIT} COST 2000)

# The whole library in two units, one as C++23 with assertions and after hostile macros, the other as C++26.
set(outside "")
foreach(header IN LISTS KUNCI_CORE_HEADERS KUNCI_HIREDIS_HEADERS)
    file(STRINGS "${PROJECT_SOURCE_DIR}/${header}" includes REGEX "^#include <")
    list(APPEND outside ${includes})
endforeach()
list(FILTER outside EXCLUDE REGEX "<(kunci|hiredis|sanitizer)/")
list(REMOVE_DUPLICATES outside)
list(SORT outside)
if(TARGET kunci::hiredis)
    list(APPEND outside "#include <hiredis/hiredis.h>")
endif()
list(JOIN outside "\n" outside)
file(CONFIGURE OUTPUT "${CMAKE_CURRENT_BINARY_DIR}/odr/outside_headers.hpp" CONTENT "@outside@\n" @ONLY)

add_library(kunci_odr_first OBJECT build/odr/first.cpp)
add_executable(kunci_odr build/odr/second.cpp $<TARGET_OBJECTS:kunci_odr_first>)
set_target_properties(kunci_odr_first PROPERTIES CXX_EXTENSIONS ON)  # defines unix and linux
target_compile_definitions(kunci_odr_first PRIVATE KUNCI_ASSERTIONS)
set_target_properties(kunci_odr PROPERTIES CXX_STANDARD 26 CXX_EXTENSIONS OFF)
add_executable(kunci_core_alone build/odr/core_alone.cpp)
foreach(target kunci_odr_first kunci_odr kunci_core_alone)
    target_link_libraries(${target} PRIVATE kunci::kunci kunci_dev_settings)
    target_include_directories(${target} PRIVATE build/odr "${CMAKE_CURRENT_BINARY_DIR}/odr")
endforeach()
if(TARGET kunci::hiredis)
    foreach(target kunci_odr_first kunci_odr)
        target_link_libraries(${target} PRIVATE kunci::hiredis)
        target_compile_definitions(${target} PRIVATE KUNCI_TEST_HIREDIS)
    endforeach()
endif()
kunci_add_test(static.one_definition_in_two_units LABEL static COMMAND kunci_odr)
kunci_add_test(static.core_brings_no_third_party LABEL static COMMAND kunci_core_alone)

add_library(kunci_plugin MODULE build/odr/plugin.cpp)
target_link_libraries(kunci_plugin PRIVATE kunci::kunci kunci_dev_settings)
set_target_properties(kunci_plugin PROPERTIES CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
kunci_add_program(kunci_plugin_host build/odr/plugin_host.cpp)
kunci_needs(kunci_plugin_host KUNCI_PLUGIN kunci_plugin)
target_link_libraries(kunci_plugin_host PRIVATE ${CMAKE_DL_LIBS})
kunci_add_test(static.a_plugin_understands_errors LABEL static COMMAND kunci_plugin_host)

# Without the version script, g++'s unique symbols would keep the plug-in loaded for ever.
add_library(kunci_unloaded_plugin MODULE build/odr/unloaded_plugin.cpp)
target_link_libraries(kunci_unloaded_plugin PRIVATE kunci::kunci kunci_dev_settings)
target_link_options(kunci_unloaded_plugin PRIVATE
    "LINKER:--version-script=${CMAKE_CURRENT_SOURCE_DIR}/build/odr/unloaded_plugin.map")
kunci_add_program(kunci_unloading_host build/odr/unloading_host.cpp)
kunci_needs(kunci_unloading_host KUNCI_PLUGIN kunci_unloaded_plugin)
target_link_libraries(kunci_unloading_host PRIVATE ${CMAKE_DL_LIBS})
kunci_add_test(static.a_plugin_is_unloaded_after_its_threads LABEL static COMMAND kunci_unloading_host)

add_library(kunci_nesting_library SHARED build/odr/nesting_library.cpp)
target_link_libraries(kunci_nesting_library PRIVATE kunci::kunci kunci_dev_settings)
set_target_properties(kunci_nesting_library PROPERTIES CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
kunci_add_program(kunci_nesting_host build/odr/nesting_host.cpp)
target_link_libraries(kunci_nesting_host PRIVATE kunci_nesting_library)
kunci_add_test(static.a_shared_library_nests_a_recursive_mutex LABEL static COMMAND kunci_nesting_host)

kunci_add_test(static.weight LABEL static
    COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/build/weight_test.sh" "${CMAKE_CXX_COMPILER}" "${PROJECT_SOURCE_DIR}/include")

file(GLOB compile_fail_tests CONFIGURE_DEPENDS RELATIVE "${CMAKE_CURRENT_SOURCE_DIR}/build/compile_fail" build/compile_fail/*.cpp)
list(REMOVE_ITEM compile_fail_tests usual_mistakes.cpp misleading_tests.cpp)  # each has a script of its own, below
foreach(file IN LISTS compile_fail_tests)
    cmake_path(GET file STEM name)
    set(compile "${CMAKE_CXX_COMPILER};-std=c++23;-I${PROJECT_SOURCE_DIR}/include;-Wall;-Wextra;-Werror=unused-result")
    kunci_add_test(compile_fail.${name} LABEL compile_fail COMMAND "${CMAKE_COMMAND}"
        "-DCOMPILE=${compile}" -DSOURCE=${CMAKE_CURRENT_SOURCE_DIR}/build/compile_fail/${file}
        -P "${PROJECT_SOURCE_DIR}/tests/build/compile_fail/check.cmake")
endforeach()
kunci_add_test(compile_fail.one_error LABEL compile_fail
    COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/build/compile_fail/one_error_test.sh" "${CMAKE_CXX_COMPILER}"
        "${PROJECT_SOURCE_DIR}/include")

# What compilers get wrong about coroutines. compilers/run tries more of them.
set(compilers "${CMAKE_CURRENT_SOURCE_DIR}/build/compilers")
set(compile "${CMAKE_CXX_COMPILER}" -std=c++23 -DKUNCI_COMPILED "-I${PROJECT_SOURCE_DIR}/include")
if(NOT KUNCI_ASIO_INCLUDE_DIR IN_LIST CMAKE_CXX_IMPLICIT_INCLUDE_DIRECTORIES)
    list(APPEND compile -isystem "${KUNCI_ASIO_INCLUDE_DIR}")
endif()
kunci_add_test(compile_fail.usual_mistakes LABEL compile_fail
    COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/build/compile_fail/usual_mistakes_test.sh" "${PROJECT_SOURCE_DIR}/include" ${compile})
kunci_add_test(compile_fail.misleading_tests LABEL compile_fail
    COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/build/compile_fail/misleading_tests_test.sh" ${compile})
kunci_add_test(compile_fail.old_boost_is_refused LABEL compile_fail
    COMMAND bash "${compilers}/old_boost_test.sh" "${CMAKE_CXX_COMPILER}" "${PROJECT_SOURCE_DIR}/include")
# With this option, g++ refuses some constant expressions.
kunci_add_test(compile_fail.ubsan_is_accepted LABEL compile_fail COMMAND ${compile} -fsanitize=undefined -fsyntax-only
    -include kunci/testing.hpp -include kunci/engine/protocol/acquire/wait/line.hpp -x c++ /dev/null)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    if(TARGET kunci::hiredis)
        kunci_add_test_program(kunci_destructors build/compilers/destructors.cpp)
        target_link_libraries(kunci_destructors PRIVATE kunci_asio)
        target_compile_options(kunci_destructors PRIVATE -fsanitize=address)
        target_link_options(kunci_destructors PRIVATE -fsanitize=address)
        kunci_add_test(static.compilers.destructors LABEL static REDIS
            COMMAND bash "${compilers}/sanitized.sh" $<TARGET_FILE:kunci_destructors>)
    endif()
else()
    kunci_add_test(compile_fail.tokens_need_no_coroutines LABEL compile_fail COMMAND ${compile} -fsyntax-only
        "${compilers}/without_coroutines.cpp")
endif()

kunci_add_test(static.reference_builds LABEL static
    COMMAND "${CMAKE_COMMAND}" --build "${PROJECT_BINARY_DIR}" --target kunci_reference)
# Two builds must not run in one folder at once.
set_tests_properties(static.headers_compile_alone static.reference_builds PROPERTIES RESOURCE_LOCK build_folder)
kunci_add_test(consumer.only_our_checks_have_werror LABEL consumer
    COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/build/werror_test.sh" "${PROJECT_SOURCE_DIR}")
