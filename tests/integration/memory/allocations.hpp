#pragma once

// What this folder's program knows of its allocations: it replaces operator new.

#include <atomic>
#include <cstddef>

namespace kunci::test {

/// The allocation of this thread, counted from 1, that fails; 0: none.
inline thread_local int failing_allocation = 0;

/// How many this thread has made.
inline thread_local long allocations = 0;

/// Their sizes together, whether or not they were freed.
inline thread_local std::size_t bytes_allocated = 0;

/// Of all threads, with what the allocator adds.
inline std::atomic<long> bytes_in_use = 0;

}  // namespace kunci::test
