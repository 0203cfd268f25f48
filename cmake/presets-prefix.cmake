# For presets.json. A workflow takes no --install-prefix, so the environment names the prefix. CMake itself reads that
# variable only in a new build folder, and would ignore it in a second run. The presets' installDir is no help: without
# the variable, it would install into the sources.
if(DEFINED ENV{CMAKE_INSTALL_PREFIX})
    if(NOT IS_ABSOLUTE "$ENV{CMAKE_INSTALL_PREFIX}")  # an empty one would install into /lib
        message(FATAL_ERROR "kunci: CMAKE_INSTALL_PREFIX is '$ENV{CMAKE_INSTALL_PREFIX}', but must be an absolute path")
    endif()
    set(CMAKE_INSTALL_PREFIX "$ENV{CMAKE_INSTALL_PREFIX}" CACHE PATH "Where kunci is installed" FORCE)
endif()
