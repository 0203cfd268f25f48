#pragma once

#include "support/child_process.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/temporary_directory.hpp"

#include <cstdlib>
#include <fstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::test {

/// A twemproxy or an HAProxy of this test alone, on 127.0.0.1. It works when the constructor returns, and gives
/// up on its server after half a second. KUNCI_TEST_PROXY may name the program; otherwise it is on the PATH.
class RealProxy {
  public:
    /// `name`: "twemproxy" or "haproxy".
    RealProxy(const std::string& name, const RedisServer& server)
        : process_{name == "twemproxy" ? twemproxy(server) : haproxy(server)} {
        if (!poll_until([&] { return works(); }, RawClient::patience))
            throw std::runtime_error(name + " does not start");
    }

    [[nodiscard]] std::string url() const { return "redis://" + address(port_.number()); }

    /// Whether a command reaches the server.
    [[nodiscard]] bool works() const {
        try {
            return RawClient::tcp(port_.number()).command({"EXISTS", "k"}).is(Reply::Kind::integer);
        } catch (const std::runtime_error&) {
            return false;
        }
    }

  private:
    [[nodiscard]] static std::string address(int port) { return "127.0.0.1:" + std::to_string(port); }
    [[nodiscard]] static std::string program(const char* usual) {
        const char* chosen = ::getenv("KUNCI_TEST_PROXY");
        return chosen != nullptr ? chosen : usual;
    }

    [[nodiscard]] std::vector<std::string> twemproxy(const RedisServer& server) const {
        std::ofstream{settings_} << "locks:\n  redis: true\n  timeout: 500\n  hash_tag: \"{}\"\n"
                                 << "  listen: " << address(port_.number()) << '\n'
                                 << "  servers:\n    - " << address(server.port()) << ":1\n";
        return {program("nutcracker"),
                "--conf-file=" + settings_,
                "--output=" + directory_.file("log"),
                "--pid-file=" + directory_.file("pid"),
                "--stats-addr=127.0.0.1",
                "--stats-port=" + std::to_string(statistics_port_.number())};
    }

    [[nodiscard]] std::vector<std::string> haproxy(const RedisServer& server) const {
        std::ofstream{settings_} << "global\n  maxconn 100\n  nbthread 1\n"
                                 << "listen locks\n  mode tcp\n  bind " << address(port_.number()) << '\n'
                                 << "  timeout connect 500ms\n  timeout check 500ms\n"
                                 << "  timeout client 1m\n  timeout server 1m\n  option redis-check\n"
                                 << "  server only " << address(server.port())
                                 << " check inter 100ms rise 1 fall 1 on-marked-down shutdown-sessions\n";
        return {program("haproxy"), "-db", "-f", settings_};
    }

    TemporaryDirectory directory_;
    const std::string settings_ = directory_.file("settings");
    const ReservedPort port_;
    const ReservedPort statistics_port_;
    ChildProcess process_;  // last: it uses the others
};

}  // namespace kunci::test
