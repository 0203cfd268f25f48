#pragma once

// A program compiled for an older standard than C++20 gets this one error instead of hundreds. To that end,
// the entry headers include nothing else unless KUNCI_HAS_CXX20 is defined.
#if __cplusplus > 201703L
#define KUNCI_HAS_CXX20
#else
#error "kunci needs C++20: compile with -std=c++20 or later, or link the CMake target kunci::kunci"
#endif
