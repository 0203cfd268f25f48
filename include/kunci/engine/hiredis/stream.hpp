#pragma once

#include <kunci/engine/hiredis/endpoint.hpp>
#include <kunci/engine/hiredis/socket.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>

#include <optional>
#include <stdexcept>
#include <utility>

// The build defines KUNCI_TLS where it links OpenSSL. KUNCI_HIREDIS_TLS is the older name of that macro.
//
// All files of a program must agree on it: the same names mean other code, and the linker would keep one version at random. So
// each side defines the variable below in its own way, and the linker refuses the mixture and prints its name. The variable is as
// visible as that code, so a shared library that hides its symbols may still choose for itself.
#if defined(KUNCI_TLS) || defined(KUNCI_HIREDIS_TLS)

#if !__has_include(<openssl/ssl.h>)
#error \
    "kunci: TLS needs OpenSSL: install its headers (Debian and Ubuntu: libssl-dev) and link with -lssl -lcrypto"
#endif

#include <kunci/engine/hiredis/tls_stream.hpp>

[[gnu::used]] inline thread_local char kunci_files_with_and_without_tls_are_mixed;

#else

[[gnu::used]] inline char kunci_files_with_and_without_tls_are_mixed;

namespace kunci::hiredis_detail {

/// What a session talks through. Without TLS it is the socket itself.
using Stream = Socket;

/// Makes streams of connected sockets.
class StreamFactory {
  public:
    /// Throws `std::invalid_argument` if the URL asks for TLS.
    explicit StreamFactory(const Target& target) {
        if (target.url.tls) {
            throw std::invalid_argument(
                "kunci: rediss:// needs TLS, and this program was built without OpenSSL (Debian and Ubuntu: "
                "libssl-dev)");
        }
    }

    /// The stream, or why there is none.
    [[nodiscard]] std::optional<Ending> open(Socket socket, const Endpoint& /*endpoint*/,
                                             const Limit& /*limit*/, std::optional<Stream>& stream) const {
        stream.emplace(std::move(socket));
        return std::nullopt;
    }
};

}  // namespace kunci::hiredis_detail
#endif
