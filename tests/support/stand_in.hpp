#pragma once

#include <kunci/connection/reply.hpp>

#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/resp_framer.hpp"
#include "support/tcp_listener.hpp"
#include "support/wire_of.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstddef>
#include <exception>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test {

/// Plays a server that the tests cannot start, such as Dragonfly. It answers some requests as the test says, and passes all
/// others to a real server of its own. REQUIRES: its clients are destroyed first.
class StandIn {
  public:
    /// Gets the bytes of a request. Returns the answer, or nothing to let the real server answer.
    using Rule = std::function<std::optional<Reply>(const std::string&)>;
    /// By the name of the command.
    using Answers = std::map<std::string, Reply>;

    /// A rule throws this to close the connection without an answer.
    struct HangUp : std::exception {};

    /// `arguments`: for the real server.
    explicit StandIn(Rule rule, const std::vector<std::string>& arguments = {})
        : rule_{std::move(rule)}, server_{arguments} {}
    explicit StandIn(Answers answers, const std::vector<std::string>& arguments = {})
        : StandIn{[answers = std::move(answers)](const std::string& request) -> std::optional<Reply> {
                      const auto known = answers.find(RespFramer::name_of(request));
                      if (known == answers.end()) return std::nullopt;
                      return known->second;
                  },
                  arguments} {}

    [[nodiscard]] int port() const { return listener_.port(); }
    [[nodiscard]] std::string url() const { return "redis://127.0.0.1:" + std::to_string(port()); }
    [[nodiscard]] const RedisServer& real_server() const { return server_; }

  private:
    void accept_clients(const TcpListener& listener) const {
        std::vector<std::jthread> clients;
        for (int client = 0; (client = listener.accept()) >= 0;) {
            clients.emplace_back([this, client] {
                try {
                    serve(client);
                } catch (const HangUp&) {  // NOLINT(bugprone-empty-catch): the close is the answer
                }
                ::close(client);
            });
        }
    }

    void serve(int client) const {
        RawClient real = server_.control();
        RespFramer requests;
        std::array<char, 4096> heard{};
        for (ssize_t size = 0; (size = ::recv(client, heard.data(), heard.size(), 0)) > 0;) {
            requests.feed({heard.data(), static_cast<std::size_t>(size)});
            while (const auto request = requests.next()) {
                const std::optional<Reply> own = rule_(*request);
                if (!own) real.send_bytes(*request);
                const std::string answer = wire_of(own ? *own : real.read_reply());
                ::send(client, answer.data(), answer.size(), MSG_NOSIGNAL);
            }
        }
    }

    const Rule rule_;
    const RedisServer server_;
    const TcpListener listener_{[this](const TcpListener& listener) { accept_clients(listener); }};
};

}  // namespace kunci::test
