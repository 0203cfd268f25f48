#pragma once

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "options.hpp"

#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

/// Returns a connection to `url`, with the connection options from the command line.
[[nodiscard]] inline HiredisConnection connect(const std::string& url, const ServerOptions& servers) {
    return HiredisConnection{url, servers.connection};
}

/// Calls `use` with a `DistributedLock` for one server, or a `Redlock` for several. Returns the result of
/// `use`.
template <typename Use>
auto with_locks(const ServerOptions& servers, Use use) {
    if (servers.urls.size() == 1) {
        DistributedLock locks{connect(servers.urls.front(), servers), servers.client};
        return use(static_cast<LockOperations&>(locks));
    }
    std::vector<HiredisConnection> connections;
    for (const std::string& url : servers.urls) connections.push_back(connect(url, servers));
    Redlock<HiredisConnection> locks{std::move(connections), servers.client};
    return use(static_cast<LockOperations&>(locks));
}

}  // namespace kunci::command
