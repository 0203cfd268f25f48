#pragma once

#include <kunci/hiredis.hpp>

#include "options.hpp"

#include <string>

namespace kunci::command {

/// Returns a connection to `url`, with the connection options from the command line.
[[nodiscard]] inline HiredisConnection connect(const std::string& url, const ServerOptions& servers) {
    return HiredisConnection{url, servers.connection};
}

}  // namespace kunci::command
