#pragma once

// The build and the Conan recipe read the version from here. The vcpkg port has a copy, which a test checks.
#define KUNCI_VERSION_MAJOR 3
#define KUNCI_VERSION_MINOR 0
#define KUNCI_VERSION_PATCH 0
