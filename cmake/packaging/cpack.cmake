# What cpack makes: one .tar.gz, and the Debian packages libkunci-dev, libkunci-prebuilt-dev and kunci.
# See examples/guide/packages.md.

# A packager's -DCPACK_... wins.
function(kunci_cpack_default name value)
    if(NOT DEFINED CPACK_${name})
        set(CPACK_${name} "${value}" PARENT_SCOPE)
    endif()
endfunction()

set(CPACK_VERBATIM_VARIABLES ON)
kunci_cpack_default(PACKAGE_VENDOR "The kunci authors")
kunci_cpack_default(PACKAGE_CONTACT "The kunci authors")
kunci_cpack_default(PACKAGE_DIRECTORY "${PROJECT_BINARY_DIR}/packages")
kunci_cpack_default(PACKAGE_CHECKSUM SHA256)
kunci_cpack_default(STRIP_FILES ON)
set(CPACK_RESOURCE_FILE_LICENSE "${PROJECT_SOURCE_DIR}/LICENSE")

find_program(KUNCI_DPKG dpkg)
mark_as_advanced(KUNCI_DPKG)
if(KUNCI_DPKG)
    kunci_cpack_default(GENERATOR "TGZ;DEB")
else()
    kunci_cpack_default(GENERATOR TGZ)
endif()

set(CPACK_COMPONENTS_ALL library)
if(TARGET kunci_prebuilt)
    list(APPEND CPACK_COMPONENTS_ALL prebuilt)
endif()
if(TARGET kunci_command)
    list(APPEND CPACK_COMPONENTS_ALL command)
endif()
if(CPACK_COMPONENTS_ALL STREQUAL "library")
    kunci_cpack_default(PACKAGE_FILE_NAME "kunci-${PROJECT_VERSION}")
else()
    kunci_cpack_default(PACKAGE_FILE_NAME "kunci-${PROJECT_VERSION}-${CMAKE_SYSTEM_NAME}-${CMAKE_SYSTEM_PROCESSOR}")
endif()

set(CPACK_DEB_COMPONENT_INSTALL ON)
kunci_cpack_default(DEBIAN_FILE_NAME DEB-DEFAULT)
kunci_cpack_default(DEBIAN_COMPRESSION_TYPE xz)
kunci_cpack_default(DEBIAN_PACKAGE_SOURCE kunci)

kunci_cpack_default(DEBIAN_LIBRARY_PACKAGE_NAME libkunci-dev)
kunci_cpack_default(DEBIAN_LIBRARY_PACKAGE_ARCHITECTURE all)
kunci_cpack_default(DEBIAN_LIBRARY_PACKAGE_SECTION libdevel)
if(KUNCI_HAS_TLS)
    kunci_cpack_default(DEBIAN_LIBRARY_PACKAGE_DEPENDS "libhiredis-dev (>= 0.14), libssl-dev (>= 1.1.1)")
elseif(KUNCI_HAS_HIREDIS)
    kunci_cpack_default(DEBIAN_LIBRARY_PACKAGE_DEPENDS "libhiredis-dev (>= 0.14)")
endif()
kunci_cpack_default(DEBIAN_LIBRARY_DESCRIPTION [[
distributed locks on Redis for C++23 (header-only library)
kunci is for work that processes on several machines must not do at once.
It keeps a lock alive while its guard lives, and tells in time when the lock
is lost.

This package has the headers, and the files for CMake and pkg-config. The
CMake targets turn C++23 on. With pkg-config, add -std=c++23.]])

kunci_cpack_default(DEBIAN_PREBUILT_PACKAGE_NAME libkunci-prebuilt-dev)
kunci_cpack_default(DEBIAN_PREBUILT_PACKAGE_SECTION libdevel)
# It depends on the very same version of libkunci-dev, and on the hiredis that it was built with.
set(CPACK_COMPONENT_PREBUILT_DEPENDS library)
kunci_cpack_default(DEBIAN_ENABLE_COMPONENT_DEPENDS ON)
if(TARGET kunci_prebuilt AND KUNCI_HAS_HIREDIS)
    kunci_cpack_default(DEBIAN_PREBUILT_PACKAGE_DEPENDS
        "libhiredis-dev (>= ${kunci_hiredis_version}), libhiredis-dev (<< ${kunci_next_hiredis_version})")
endif()
kunci_cpack_default(DEBIAN_PREBUILT_DESCRIPTION [[
distributed locks on Redis for C++23 (static library)
kunci is header-only, and its engine is slow to compile. A program that links
this library does not compile the engine.

This package has libkunci.a, and its files for CMake and pkg-config.]])

kunci_cpack_default(DEBIAN_COMMAND_PACKAGE_NAME kunci)
kunci_cpack_default(DEBIAN_COMMAND_PACKAGE_SECTION utils)
kunci_cpack_default(DEBIAN_COMMAND_PACKAGE_SHLIBDEPS ON)
kunci_cpack_default(DEBIAN_COMMAND_DESCRIPTION [[
distributed locks on Redis, for shells and crontabs
The command kunci runs a program under a lock, so that only one of several
machines runs it. It also tells who holds a lock, and checks the servers.]])

# For the two scripts, which run inside cpack.
set(CPACK_KUNCI_BINDIR "${CMAKE_INSTALL_BINDIR}")
set(CPACK_KUNCI_DOCDIR "${CMAKE_INSTALL_DOCDIR}")
set(CPACK_KUNCI_MANDIR "${CMAKE_INSTALL_MANDIR}")
set(CPACK_PROJECT_CONFIG_FILE "${CMAKE_CURRENT_LIST_DIR}/cpack-generator.cmake")
list(PREPEND CPACK_PRE_BUILD_SCRIPTS "${CMAKE_CURRENT_LIST_DIR}/cpack-finish.cmake")

# No target package_source: it would pack whatever lies in the checkout. `git archive` makes the source archive.
set(CPACK_SOURCE_OUTPUT_CONFIG_FILE "${PROJECT_BINARY_DIR}/CMakeFiles/unused-cpack-source.cmake")

include(CPack)
