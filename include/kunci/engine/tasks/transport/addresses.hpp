#pragma once

#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>

#include <cstddef>

namespace kunci::detail::tasks {

[[nodiscard]] inline protocol::Addresses addresses_of(Transport& transport) {
    protocol::Addresses addresses;
    for (std::size_t node = 0; node < transport.nodes(); ++node) addresses.push_back(transport.address(node));
    return addresses;
}

/// REQUIRES: `transport` outlives the result.
[[nodiscard]] inline protocol::AddressOf address_in(Transport& transport) {
    return [&transport](std::size_t node) { return transport.address(node); };
}

}  // namespace kunci::detail::tasks
