# For presets.json. A workflow takes no --install-prefix, so the environment names the prefix. CMake itself reads that
# variable only in a new build folder, and would ignore it in a second run. The presets' installDir is no help: without
# the variable, it would install into the sources.
if(DEFINED ENV{CMAKE_INSTALL_PREFIX})
    set(CMAKE_INSTALL_PREFIX "$ENV{CMAKE_INSTALL_PREFIX}" CACHE PATH "Where kunci is installed" FORCE)
endif()
