#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/errc.hpp>

#include <cstdint>
#include <string>
#include <variant>

namespace kunci::sentinel {

/// Which server one sentinel takes for the master.
struct Report {
    HostAndPort master = {};
    std::uint64_t epoch = 0;  ///< Its `config-epoch`, which grows with each failover.
};

/// Why one sentinel gave no report.
struct Trouble {
    Errc code = Errc::unreachable;
    std::string why = {};
};

/// What came of asking one sentinel.
using Answer = std::variant<Report, Trouble>;

/// The answer of a sentinel that has replied NOAUTH.
[[nodiscard]] inline Trouble missing_password() {
    return {Errc::password_required, "it wants a password: set sentinel_password"};
}

}  // namespace kunci::sentinel
