#pragma once

#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/tls_mode.hpp>

#include <expected>
#include <stdexcept>
#include <utility>

#if KUNCI_DETAIL_HAS_TLS
#include <kunci/engine/redis/tls/tls_stream.hpp>
#else

namespace kunci::detail::redis {

/// The byte stream of a session. In a build without TLS, it is the socket itself.
using Stream = Socket;

/// Makes streams from connected sockets.
class StreamFactory {
  public:
    /// Throws `std::invalid_argument` if the URL asks for TLS.
    explicit StreamFactory(const Target& target) {
        if (target.url.tls) {
            throw std::invalid_argument(
                "kunci: rediss:// needs TLS, and this program was built without OpenSSL (Debian and Ubuntu: "
                "libssl-dev); without CMake, add -DKUNCI_TLS=1 -lssl -lcrypto");
        }
    }

    /// Never fails in a build without TLS.
    [[nodiscard]] std::expected<Stream, SessionError> open(Socket socket, const Limit& /*limit*/,
                                                           bool /*has_others*/,
                                                           const auto& /*find_addresses*/) const {
        return socket;
    }
};

}  // namespace kunci::detail::redis
#endif
