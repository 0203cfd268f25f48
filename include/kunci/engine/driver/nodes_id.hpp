#pragma once

#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/node/requests.hpp>

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

namespace kunci::driver {

/// Returns the `Traces::nodes_id` of a client. Clients with the same addresses in the same order get the same
/// id. If an address is unknown, the id is unique. With one node the id is 0.
[[nodiscard]] inline std::uint64_t id_of_nodes(Transport& transport) {
    static std::atomic<std::uint64_t> last_unique{0};
    if (transport.nodes() == 1) return 0;
    std::string all;
    for (protocol::NodeIndex node = 0; node < transport.nodes(); ++node) {
        const std::string address = transport.address(node);
        if (address.empty()) return last_unique += 2;  // even, so it differs from every hash
        all += address + '\n';
    }
    return std::hash<std::string>{}(all) | 1U;  // never 0
}

}  // namespace kunci::driver
