#pragma once

// kunci is header-only unless KUNCI_COMPILED is defined. Then the functions that lead into engine/ are only declared, and
// <kunci/src.hpp> defines them. KUNCI_INLINE stands before those that are not templates.
//
// A function that is inline in some files only breaks the one-definition rule. So each mode defines the variable below in its own
// way, and the linker refuses the mixture and prints its name. It is hidden, since a shared library may have a mode of its own.

#ifdef KUNCI_COMPILED
#define KUNCI_INLINE
[[gnu::used,
  gnu::visibility("hidden")]] inline thread_local char kunci_compiled_and_header_only_files_are_mixed;
#else
#define KUNCI_INLINE inline
[[gnu::used, gnu::visibility("hidden")]] inline char kunci_compiled_and_header_only_files_are_mixed;
#endif
