#pragma once

// KUNCI_ASSERT(condition) checks a precondition or an invariant. A failure is a bug in the calling code, so it prints
// the place and aborts. What a server, a URL or a user's option can cause gets an error instead.
//
// It checks only where KUNCI_ASSERTIONS is defined, as in kunci's own tests. NDEBUG has no say, so that a user's debug
// build is not stopped. Elsewhere the condition is compiled but never evaluated, and makes no code. So it must have no
// side effect. No type's layout may depend on KUNCI_ASSERTIONS either: files with and without it are linked together.
//
// A class with several invariants asserts each in `bool check_invariants() const`, which returns true, and calls that
// as KUNCI_ASSERT(check_invariants()). So a failure names its invariant, and other builds do not even make the call.

#ifdef KUNCI_ASSERTIONS

#include <cstdio>
#include <cstdlib>

namespace kunci::detail {

[[noreturn, gnu::cold]] inline void fail_assertion(const char* file, int line, const char* function,
                                                   const char* condition) noexcept {
    std::fprintf(stderr, "%s:%d: kunci: assertion failed in %s: %s\n", file, line, function, condition);
    std::abort();
}

}  // namespace kunci::detail

#define KUNCI_ASSERT(...)                 \
    ((__VA_ARGS__) ? static_cast<void>(0) \
                   : ::kunci::detail::fail_assertion(__FILE__, __LINE__, __func__, #__VA_ARGS__))

#else

#define KUNCI_ASSERT(...) \
    static_cast<void>(sizeof((__VA_ARGS__) ? 1 : 0))  // NOLINT(bugprone-sizeof-expression)

#endif
