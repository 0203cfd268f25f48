#pragma once

// The check of `kunci doctor` that the server's certificate is verified.

#include "../flag_names.hpp"
#include "examined_server.hpp"
#include "findings.hpp"

#include <optional>
#include <string>

namespace kunci::command {

/// A certificate that fails the verification needs no finding here: the server is not reachable then.
[[nodiscard]] inline std::optional<Finding> check_certificate(const ExaminedServer& examined) {
    if (!examined.options().connection.tls_dangerously_accept_anybody) return std::nullopt;
    return Finding{Grade::warn, "certificate", "not verified: anybody on the network can pose as the server",
                   "if you can get the certificate of its authority, use --tls-ca-file and --tls-server-name "
                   "in place of " +
                       std::string{accept_anybody_flag}};
}

}  // namespace kunci::command
