// Stands for your test framework in the examples of this folder.
#pragma once

#include <cstdio>

namespace example_test {

inline int checks = 0;
inline int failures = 0;

/// Like EXPECT_TRUE or CHECK: a failure is counted, and the test goes on.
inline void expect(bool holds) {
    ++checks;
    if (holds) return;
    std::printf("check %d has failed\n", checks);
    ++failures;
}

/// Returns the program's exit code.
inline int report() {
    std::printf("%d checks, %d failed\n", checks, failures);
    return failures == 0 ? 0 : 1;
}

}  // namespace example_test
