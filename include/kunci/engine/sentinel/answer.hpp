#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/detail/trouble.hpp>
#include <kunci/errc.hpp>

#include <cstdint>
#include <variant>

namespace kunci::sentinel {

/// Which server one sentinel takes for the master.
struct Report {
    HostAndPort master = {};
    std::uint64_t epoch = 0;  ///< Its `config-epoch`, which grows with each failover.
};

using kunci::detail::Trouble;

/// What came of asking one sentinel.
using Answer = std::variant<Report, Trouble>;

/// The answer of a sentinel that has replied NOAUTH.
[[nodiscard]] inline Trouble missing_password() {
    return {Errc::password_required, "it wants a password: set sentinel_password"};
}

}  // namespace kunci::sentinel
