# cmake -DVERSION=... -DMANIFEST=... -P: vcpkg cannot read version.hpp, so its port has a copy of the version.

file(READ "${MANIFEST}" manifest)
string(JSON copy GET "${manifest}" version)
if(NOT copy STREQUAL VERSION)
    message(FATAL_ERROR "${MANIFEST} has the version ${copy}, but version.hpp has ${VERSION}")
endif()
