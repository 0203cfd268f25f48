# Each way to use kunci from outside, as a project of its own. First kunci is installed into a prefix, which
# is then moved: a package must not remember where it was made.

set(made "${CMAKE_CURRENT_BINARY_DIR}/made")
set(prefix "${made}/moved")
# For the scripts that call CMake or the compiler themselves.
set(consumer_environment "CXX=${CMAKE_CXX_COMPILER}" "CMAKE_CXX_COMPILER_LAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER}"
    "CMAKE_GENERATOR=${CMAKE_GENERATOR}")

# An installation takes these if they are built.
foreach(target kunci_command kunci_prebuilt)
    if(TARGET ${target})
        kunci_suite_needs(consumer ${target})
    endif()
endforeach()

add_test(NAME consumer.clean COMMAND "${CMAKE_COMMAND}" -E rm -rf "${made}")
add_test(NAME consumer.install COMMAND "${CMAKE_COMMAND}" --install "${PROJECT_BINARY_DIR}" --prefix "${made}/prefix")
add_test(NAME consumer.move_prefix COMMAND "${CMAKE_COMMAND}" -E rename "${made}/prefix" "${prefix}")
set_tests_properties(consumer.clean PROPERTIES LABELS consumer FIXTURES_SETUP kunci_clean)
set_tests_properties(consumer.install PROPERTIES LABELS consumer FIXTURES_SETUP kunci_installed
    FIXTURES_REQUIRED kunci_clean)
set_tests_properties(consumer.move_prefix PROPERTIES LABELS consumer FIXTURES_SETUP kunci_prefix
    FIXTURES_REQUIRED kunci_installed)

# These compile for long; starting them first keeps them out of the way of tests that measure time.
function(kunci_consumer_properties test)
    set_tests_properties(${test} PROPERTIES LABELS consumer TIMEOUT ${KUNCI_HANG_LIMIT} COST 1000 FIXTURES_REQUIRED kunci_clean)
endfunction()

# kunci_add_consumer(<folder> <cmake option>...): configures, builds and runs the project in the folder.
function(kunci_add_consumer folder)
    add_test(NAME consumer.${folder} COMMAND "${CMAKE_CTEST_COMMAND}"
        --build-and-test "${CMAKE_CURRENT_SOURCE_DIR}/${folder}" "${made}/${folder}"
        --build-generator "${CMAKE_GENERATOR}"
        --build-options
            -DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER}
            -DCMAKE_CXX_COMPILER_LAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER}
            ${ARGN}
        --test-command consumer)
    kunci_consumer_properties(consumer.${folder})
endfunction()

# kunci_add_pkg_config_consumer(<name> <folder of the .pc file> <package>): the same program, built by hand.
function(kunci_add_pkg_config_consumer name folder package)
    add_test(NAME consumer.${name} COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/pkg_config/build-and-run.sh"
        "${CMAKE_CXX_COMPILER}" "${folder}" ${package} "${made}/${name}")
    kunci_consumer_properties(consumer.${name})
endfunction()

# kunci_add_refusal(<name> <folder> <expected text> <cmake option>...): configuring must fail and say why.
function(kunci_add_refusal name folder expected)
    add_test(NAME consumer.${name} COMMAND "${CMAKE_COMMAND}" -S "${folder}" -B "${made}/${name}"
        -G "${CMAKE_GENERATOR}" -DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER} ${ARGN})
    kunci_consumer_properties(consumer.${name})
    string(REPLACE " " "[ \n]+" expected "${expected}")  # CMake breaks long lines
    set_tests_properties(consumer.${name} PROPERTIES PASS_REGULAR_EXPRESSION "${expected}"
        FAIL_REGULAR_EXPRESSION "Build files have been written")  # ctest ignores the exit code here
endfunction()

kunci_add_consumer(find_package_core -DCMAKE_PREFIX_PATH=${prefix})
kunci_add_refusal(unknown_component "${CMAKE_CURRENT_SOURCE_DIR}/refused" "kunci has no component 'valkey'"
    -DCMAKE_PREFIX_PATH=${prefix} -DCOMPONENT=valkey)
math(EXPR next_minor "${PROJECT_VERSION_MINOR} + 1")
math(EXPR next_patch "${PROJECT_VERSION_PATCH} + 1")
kunci_add_refusal(newer_minor_version "${CMAKE_CURRENT_SOURCE_DIR}/refused" "compatible with"
    -DCMAKE_PREFIX_PATH=${prefix} -DVERSION=${PROJECT_VERSION_MAJOR}.${next_minor})
kunci_add_refusal(newer_patch_version "${CMAKE_CURRENT_SOURCE_DIR}/refused" "compatible with"
    -DCMAKE_PREFIX_PATH=${prefix} -DVERSION=${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR}.${next_patch})
set(needs_prefix find_package_core unknown_component newer_minor_version newer_patch_version)

if(TARGET kunci::hiredis)
    kunci_add_consumer(find_package -DCMAKE_PREFIX_PATH=${prefix} -DKUNCI_VERSION=${PROJECT_VERSION})
    kunci_add_consumer(find_package_compiled -DCMAKE_PREFIX_PATH=${prefix})
    kunci_add_consumer(add_subdirectory -DKUNCI_SOURCE=${PROJECT_SOURCE_DIR} -DKUNCI_WITH_TLS=OFF)
    kunci_add_consumer(fetch_content -DKUNCI_SOURCE=${PROJECT_SOURCE_DIR})
    kunci_add_pkg_config_consumer(pkg_config "${prefix}/share/pkgconfig" kunci-hiredis)
    list(APPEND needs_prefix find_package find_package_compiled pkg_config)
endif()

if(KUNCI_HAS_TLS)
    add_test(NAME consumer.tls_macro COMMAND bash "${CMAKE_CURRENT_SOURCE_DIR}/tls_macro/build-and-run.sh"
        "${CMAKE_CXX_COMPILER}" "${PROJECT_SOURCE_DIR}/include" "${made}/tls_macro")
    kunci_consumer_properties(consumer.tls_macro)
endif()

foreach(test IN LISTS needs_prefix)
    set_tests_properties(consumer.${test} PROPERTIES FIXTURES_REQUIRED kunci_prefix)
endforeach()

# A machine without hiredis: nothing of it is found wherever one looks.
set(no_hiredis
    -DCMAKE_DISABLE_FIND_PACKAGE_hiredis=ON -DCMAKE_DISABLE_FIND_PACKAGE_PkgConfig=ON
    -DCMAKE_FIND_ROOT_PATH=${made}/no-such-folder
    -DCMAKE_FIND_ROOT_PATH_MODE_INCLUDE=ONLY -DCMAKE_FIND_ROOT_PATH_MODE_LIBRARY=ONLY)

add_test(NAME consumer.install_without_hiredis COMMAND "${CMAKE_CTEST_COMMAND}"
    --build-and-test "${PROJECT_SOURCE_DIR}" "${made}/without_hiredis"
    --build-generator "${CMAKE_GENERATOR}"
    --build-options -DCMAKE_CXX_COMPILER=${CMAKE_CXX_COMPILER} ${no_hiredis}
        -DKUNCI_BUILD_TESTS=OFF -DKUNCI_BUILD_EXAMPLES=OFF
    --test-command "${CMAKE_COMMAND}" --install . --prefix "${made}/core-prefix")
kunci_consumer_properties(consumer.install_without_hiredis)
set_tests_properties(consumer.install_without_hiredis PROPERTIES FIXTURES_SETUP kunci_core_prefix)

kunci_add_refusal(hiredis_is_not_installed_here "${PROJECT_SOURCE_DIR}" "but hiredis was not found" ${no_hiredis}
    -DKUNCI_WITH_HIREDIS=ON)
kunci_add_refusal(component_was_not_installed "${CMAKE_CURRENT_SOURCE_DIR}/refused"
    "installed without its component 'hiredis'" -DCMAKE_PREFIX_PATH=${made}/core-prefix -DCOMPONENT=hiredis)
set_tests_properties(consumer.component_was_not_installed PROPERTIES FIXTURES_REQUIRED kunci_core_prefix)
if(TARGET kunci::hiredis)
    kunci_add_refusal(component_lacks_its_library "${CMAKE_CURRENT_SOURCE_DIR}/refused"
        "needs the hiredis library, which was not found" -DCMAKE_PREFIX_PATH=${prefix} -DCOMPONENT=hiredis
        ${no_hiredis} -DCMAKE_FIND_ROOT_PATH_MODE_PACKAGE=NEVER)
    set_tests_properties(consumer.component_lacks_its_library PROPERTIES FIXTURES_REQUIRED kunci_prefix)
endif()

# An Asio as old as that of Ubuntu 22.04.
file(WRITE "${CMAKE_CURRENT_BINARY_DIR}/old_asio/asio/version.hpp" "#define ASIO_VERSION 101801 // 1.18.1\n")
kunci_add_refusal(tests_need_a_newer_asio "${PROJECT_SOURCE_DIR}" "the tests need standalone Asio 1.22 or newer"
    -DKUNCI_ASIO_INCLUDE_DIR=${CMAKE_CURRENT_BINARY_DIR}/old_asio)

include(prebuilt/prebuilt.cmake)
include(packages/packages.cmake)
