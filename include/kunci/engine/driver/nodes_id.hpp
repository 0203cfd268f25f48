#pragma once

#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/requests.hpp>

#include <atomic>
#include <cstdint>
#include <functional>
#include <string>

namespace kunci::driver {

/// The `Traces::nodes_id` of a client. It is equal for clients that have the same addresses in the same order. If an address is not
/// known, no other client has it.
[[nodiscard]] inline std::uint64_t id_of_nodes(Transport& transport) {
    static std::atomic<std::uint64_t> last_unique{0};
    if (transport.nodes() == 1) return 0;
    std::string all;
    for (protocol::NodeIndex node = 0; node < transport.nodes(); ++node) {
        const std::string address = transport.address(node);
        if (address.empty()) return last_unique += 2;  // even, as no hash is
        all += address + '\n';
    }
    return std::hash<std::string>{}(all) | 1U;  // never 0
}

}  // namespace kunci::driver
