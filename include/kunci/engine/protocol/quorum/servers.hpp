#pragma once

#include <kunci/engine/protocol/quorum/votes.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <stdexcept>
#include <string>
#include <vector>

// What the addresses of a Redlock's servers say, before any of them is contacted.

namespace kunci::detail::protocol {

/// The address of each node. An address is empty if the connection provides none.
using Addresses = std::vector<std::string>;

/// Throws `std::invalid_argument` unless the servers can form a useful quorum.
inline void check_nodes(const Addresses& addresses) {
    const std::size_t nodes = addresses.size();
    if (nodes < 3 || nodes % 2 == 0 || nodes > most_nodes) {
        std::string why = "kunci: a Redlock needs an odd number of servers from 3 to " +
                          std::to_string(most_nodes) + ", not " + std::to_string(nodes);
        if (nodes % 2 == 0 && nodes > 2) why += ": one more than an odd number tolerates no further failure";
        // A dead server may have been left out. Leaving out another would make the number odd, and the quorum wrong.
        if (nodes < most_nodes) why += "; name all servers, also those that are down";
        throw std::invalid_argument(why);
    }
    for (auto each = addresses.begin(); each != addresses.end(); ++each) {
        if (!each->empty() && std::find(addresses.begin(), each, *each) != each) {
            throw std::invalid_argument("kunci: the server " + *each +
                                        " is given twice to a Redlock: it would have two votes");
        }
    }
}

/// Returns the `KeyOnNodes::nodes_id` of a client. Clients with the same addresses in the same order get the same
/// id. If an address is unknown, the id is unique. With one node the id is 0.
[[nodiscard]] inline std::uint64_t id_of_nodes(const Addresses& addresses) {
    static std::atomic<std::uint64_t> last_unique{0};
    if (addresses.size() == 1) return 0;
    std::string all;
    for (const std::string& address : addresses) {
        if (address.empty()) return last_unique += 2;  // even, so it differs from every hash
        all += address + '\n';
    }
    return std::hash<std::string>{}(all) | 1U;  // never 0
}

}  // namespace kunci::detail::protocol
