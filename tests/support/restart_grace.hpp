#pragma once

#include <kunci/connection/server_info.hpp>

#include "child_process.hpp"
#include "redis_server.hpp"

#include <stdlib.h>

#include <chrono>
#include <stdexcept>
#include <string>

namespace kunci::test {

/// Sets KUNCI_RESTART_GRACE for the connections that are made while this lives. The tests otherwise run with `off`.
class RestartGrace {
  public:
    explicit RestartGrace(const char* value = "on") { ::setenv(name, value, 1); }
    RestartGrace(const RestartGrace&) = delete;
    RestartGrace& operator=(const RestartGrace&) = delete;
    ~RestartGrace() { ::setenv(name, before_.c_str(), 1); }

  private:
    static constexpr const char* name = "KUNCI_RESTART_GRACE";
    const std::string before_ = ::getenv(name) != nullptr ? ::getenv(name) : "";
};

/// Returns once the whole seconds of its uptime show that the server is past its restart grace.
inline void await_end_of_restart_grace(const RedisServer& server) {
    const auto is_old = [&] {
        const std::string info = server.cli({"INFO", "server"});
        return std::stoi(std::string{info_field(info, "uptime_in_seconds").value()}) >= 3;
    };
    if (!poll_until(is_old, std::chrono::seconds{30}))
        throw std::runtime_error("the server does not get older");
}

}  // namespace kunci::test
