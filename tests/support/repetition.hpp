#pragma once

#include <stdlib.h>
#include <sysexits.h>

#include <atomic>
#include <chrono>
#include <fstream>
#include <string>
#include <string_view>

// A test program's side of repeat-after-stall.sh. Every suite links this. So it includes neither the stall meter, which
// starts threads, nor kunci, which the suites compile with different macros.

namespace kunci::test {

/// The exit code of a program whose failures can all be due to a stall that it has measured.
inline constexpr int failed_after_stall = EX_TEMPFAIL;

/// Stands in the message of such a failure, before the length of the stall.
inline constexpr std::string_view stall_mark = "[after a stall of ";

/// A stall before this time belongs to an earlier test of the same process.
inline std::atomic<std::chrono::steady_clock::time_point> test_begun;

/// Adds a line to the summary of tests/run.
inline void note_repetition(const std::string& test, const std::string& reason) {
    if (const char* const log = ::getenv("KUNCI_TEST_REPEAT_LOG"))
        std::ofstream{log, std::ios::app} << test + ": " + reason + '\n';
}

}  // namespace kunci::test
