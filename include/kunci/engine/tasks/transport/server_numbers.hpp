#pragma once

#include <kunci/engine/interface/transport.hpp>

#include <cstddef>
#include <string_view>

// A client's servers are the nodes of a Redlock, or else the masters behind its only node. Each has a small number.

namespace kunci::detail::tasks {

/// The number of the server that has `key` for `node`.
[[nodiscard]] inline std::size_t server_of(Transport& transport, NodeIndex node, std::string_view key) {
    return transport.nodes() > 1 ? node : transport.shard_of(key);
}

[[nodiscard]] inline std::size_t count_servers(Transport& transport) {
    return transport.nodes() > 1 ? transport.nodes() : transport.shards();
}

}  // namespace kunci::detail::tasks
