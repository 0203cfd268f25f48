#pragma once

#include <kunci/connection/server_info.hpp>

#include "raw_client.hpp"

#include <string>

namespace kunci::test {

/// How many connections the server has ever accepted. It is asked over `control`, so asking adds no connection.
[[nodiscard]] inline long connections_received(RawClient& control) {
    const std::string info = control.command({"INFO", "stats"}).text();
    return std::stol(std::string{info_field(info, "total_connections_received").value()});
}

}  // namespace kunci::test
