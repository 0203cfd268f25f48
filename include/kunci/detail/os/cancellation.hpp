#pragma once

#include <pthread.h>

#include <exception>

#ifdef __GLIBCXX__
#include <cxxabi.h>
#endif

// pthread_cancel(3) unwinds the thread at its next blocking call. With glibc, the unwinding looks like an
// exception that must be rethrown. A `catch (...)` without `throw;` aborts the process, and so does a
// `noexcept` function on the stack.
//
// musl and macOS end the thread without running its destructors, and libc++ has no name for that exception.
// So cancelling a thread that uses kunci needs glibc and libstdc++.

namespace kunci::detail::os {

/// The exception type that unwinds a cancelled thread. Before each `catch (...)`, write
/// `catch (const os::ForcedUnwind&) { throw; }`.
#ifdef __GLIBCXX__
using ForcedUnwind = abi::__forced_unwind;
#else
class ForcedUnwind {  // placeholder for other standard libraries: never thrown
    ForcedUnwind() = delete;
};
#endif

/// Defers cancellation of the calling thread for the lifetime of this object. Use it in code that may block
/// and must not throw.
class CancellationDeferred {
  public:
    CancellationDeferred() { ::pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &before_); }
    CancellationDeferred(const CancellationDeferred&) = delete;
    CancellationDeferred& operator=(const CancellationDeferred&) = delete;
    ~CancellationDeferred() { ::pthread_setcancelstate(before_, nullptr); }

  private:
    int before_ = PTHREAD_CANCEL_ENABLE;
};

}  // namespace kunci::detail::os
