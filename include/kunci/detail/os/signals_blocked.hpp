#pragma once

#include <signal.h>

#include <initializer_list>

namespace kunci::detail::os {

/// Blocks asynchronous signals in the calling thread for the lifetime of this object. A thread started in
/// that time inherits the mask, so it never runs the program's handlers for these signals.
///
/// Signals that a thread's own fault raises, such as SIGSEGV, are not blocked. If they were, they would kill
/// the process without running the program's crash handler.
class SignalsBlocked {
  public:
    SignalsBlocked() {
        sigset_t sent;
        sigfillset(&sent);  // without "::", because this and sigdelset are macros on macOS
        for (const int own : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT}) {
            sigdelset(&sent, own);
        }
        ::pthread_sigmask(SIG_BLOCK, &sent, &before_);
    }
    SignalsBlocked(const SignalsBlocked&) = delete;
    SignalsBlocked& operator=(const SignalsBlocked&) = delete;
    ~SignalsBlocked() { ::pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

  private:
    sigset_t before_;
};

}  // namespace kunci::detail::os
