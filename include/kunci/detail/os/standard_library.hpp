#pragma once

#include <version>

// KUNCI_STANDARD_LIBRARY names the standard library and those of its modes that change the layout of its types.
// It is a part of an identifier. _GLIBCXX_ASSERTIONS and libc++'s hardening change no layout.
#if defined(_LIBCPP_VERSION) && _LIBCPP_ABI_VERSION == 1
#define KUNCI_STANDARD_LIBRARY libcxx
#elif defined(_LIBCPP_VERSION)
#define KUNCI_STANDARD_LIBRARY libcxx_and_its_unstable_ABI
#elif _GLIBCXX_USE_CXX11_ABI && !defined(_GLIBCXX_DEBUG)
#define KUNCI_STANDARD_LIBRARY libstdcxx_in_its_default_mode
#elif _GLIBCXX_USE_CXX11_ABI
#define KUNCI_STANDARD_LIBRARY libstdcxx_and_GLIBCXX_DEBUG
#elif !defined(_GLIBCXX_DEBUG)
#define KUNCI_STANDARD_LIBRARY libstdcxx_and_GLIBCXX_USE_CXX11_ABI_0
#else
#define KUNCI_STANDARD_LIBRARY libstdcxx_and_GLIBCXX_USE_CXX11_ABI_0_and_GLIBCXX_DEBUG
#endif
