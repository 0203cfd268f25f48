#pragma once

// Before C++20, a program gets this one error instead of hundreds. For that, the headers that users start from include nothing
// else unless KUNCI_HAS_CXX20 is defined.
#if __cplusplus > 201703L
#define KUNCI_HAS_CXX20
#else
#error "kunci needs C++20: compile with -std=c++20 or later, or link the CMake target kunci::kunci"
#endif
