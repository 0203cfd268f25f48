#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_info.hpp>

#include "recorder.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/wall_clock.hpp"

#include <cassert>
#include <chrono>
#include <functional>
#include <initializer_list>
#include <map>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::comparison {

/// A redis-server whose time of day is that of a simulated clock. Each function blocks the whole simulation until the
/// server has answered, so it takes no simulated time.
class RealServer {
  public:
    using Listener = std::function<void(const Reply& message)>;

    explicit RealServer(const Clock& clock) : clock_{clock} {
        set_time();
        const std::string seconds = std::to_string(time_ / std::chrono::seconds{1});
        if (commands_.command({"TIME"}).elements().front().text() != seconds)
            throw std::runtime_error("redis-server does not take its time from the preloaded gettimeofday");
        commands_.command({"CONFIG", "RESETSTAT"});
    }

    [[nodiscard]] Reply execute(const Command& command) {
        set_time();
        ++requests_;
        Reply reply = commands_.command(command);
        if (!listeners_.empty())
            ask_as_subscriber({"PING"});  // its reply follows all that `command` has published
        return reply;
    }

    /// REQUIRES: the channel has no listener. PUBLISH would count only one, since they share a connection.
    void subscribe(const std::string& channel, Listener listener) {
        assert(!listeners_.contains(channel));
        ++requests_;
        listeners_.emplace(channel, std::move(listener));
        ask_as_subscriber({"SUBSCRIBE", channel});
    }
    void unsubscribe(const std::string& channel) {
        assert(listeners_.contains(channel));
        ask_as_subscriber({"UNSUBSCRIBE", channel});
        listeners_.erase(channel);
    }

    /// What the clients have cost the server so far.
    [[nodiscard]] Figures costs() {
        const std::string info = commands_.command({"INFO"}).text();
        const auto field = [&info](std::string_view name) {
            return std::stod(std::string{info_field(info, name).value()});
        };
        const double commands = field("total_commands_processed") - own_commands_;
        ++own_commands_;
        return {{"requests", requests_},
                {"commands", commands},
                {"writes", field("rdb_changes_since_last_save")}};
    }

  private:
    void set_time() {
        const Duration now = clock_.time_of_day();
        wall_clock_.step(now - time_);
        time_ = now;
    }

    /// Passes the messages that precede the reply to their listeners.
    void ask_as_subscriber(std::initializer_list<std::string_view> command) {
        ++own_commands_;
        for (Reply reply = subscriber_.command(command); reply.elements().front().text() == "message";
             reply = subscriber_.read_reply())
            listeners_.at(reply.elements()[1].text())(reply.elements()[2]);
    }

    const Clock& clock_;
    test::WallClock wall_clock_;
    Duration time_{0};  // what `wall_clock_` shows
    test::RedisServer server_{{}, wall_clock_.environment()};
    test::RawClient commands_ = server_.control();
    test::RawClient subscriber_ = server_.control();
    std::map<std::string, Listener> listeners_;  // by channel
    int requests_ = 0;
    int own_commands_ = 1;  // CONFIG RESETSTAT counts itself
};

}  // namespace kunci::comparison
