#pragma once

// A prebuilt libkunci.a shares types of kunci and of the standard library with the program, but not its flags. So each
// file that is compiled with KUNCI_PREBUILT calls an empty function, whose name has kunci's version and the mode of the
// standard library. libkunci.a defines only the name that fits it. For any other, the linker fails and prints the name.

#include <kunci/detail/os/standard_library.hpp>
#include <kunci/version.hpp>

#define KUNCI_ABI_PASTE(first, second, third, library) \
    kunci_needs_libkunci_##first##_##second##_##third##_built_with_##library
#define KUNCI_ABI_EXPAND(...) KUNCI_ABI_PASTE(__VA_ARGS__)
#define KUNCI_ABI_SYMBOL \
    KUNCI_ABI_EXPAND(KUNCI_VERSION_MAJOR, KUNCI_VERSION_MINOR, KUNCI_VERSION_PATCH, KUNCI_STANDARD_LIBRARY)

// Hidden, because a shared library may otherwise leave it undefined.
extern "C" [[gnu::visibility("hidden")]] void KUNCI_ABI_SYMBOL() noexcept;

namespace kunci::detail {

// A constructor, because neither link-time optimisation nor --gc-sections removes one. Static, because the linker
// would keep only one file's copy of an inline function.
[[gnu::constructor]] static void check_abi() noexcept {
    KUNCI_ABI_SYMBOL();
}

}  // namespace kunci::detail
