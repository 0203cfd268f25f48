#pragma once

// kunci is header-only unless KUNCI_COMPILED is defined. With KUNCI_COMPILED, the entry points of engine/ are
// only declared, and <kunci/src.hpp> defines them. KUNCI_INLINE marks the entry points that are not
// templates.
//
// Mixing the two modes breaks the one-definition rule, because a function is then inline in some files only.
// To detect that, each mode defines the variable below differently. The linker rejects the mixture and prints
// the variable's name. The variable is hidden, so that a shared library can choose its own mode.

#ifdef KUNCI_COMPILED
#define KUNCI_INLINE
[[gnu::used,
  gnu::visibility("hidden")]] inline thread_local char kunci_compiled_and_header_only_files_are_mixed;
#else
#define KUNCI_INLINE inline
[[gnu::used, gnu::visibility("hidden")]] inline char kunci_compiled_and_header_only_files_are_mixed;
#endif
