#pragma once

// Included only if the build has OpenSSL.

#include <kunci/detail/fork_deferred.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>

#include <openssl/crypto.h>

namespace kunci::detail::redis {

/// The scope of every call into OpenSSL. A fork or a cancellation inside OpenSSL can leave one of its global
/// mutexes locked. The next handshake then hangs (openssl/openssl#19066). Never wait for the server in this
/// scope.
class OpensslCall {
  public:
    OpensslCall() noexcept { detail::at_thread_end = &free_state_of_thread; }

  private:
    /// Otherwise OpenSSL does this itself when the thread exits, under a global mutex and outside any scope.
    static void free_state_of_thread() {
        const detail::ForkDeferred deferred;
        ::OPENSSL_thread_stop();
    }

    detail::os::CancellationDeferred cancellation_;
    detail::ForkDeferred fork_;
};

}  // namespace kunci::detail::redis
