#pragma once

#include <kunci/boost_redis.hpp>

#include "support/redis_server.hpp"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/consign.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/redis/config.hpp>
#include <boost/redis/connection.hpp>
#include <boost/redis/logger.hpp>

#include <chrono>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

namespace kunci::test {

/// A Boost.Asio event loop that runs only while a test waits for something.
class BoostLoop {
  public:
    /// How long a test waits for what must happen. Only a failing test waits that long.
    static constexpr std::chrono::seconds patience{60};

    /// Returns a running connection to a port of 127.0.0.1. It reconnects at once, and has no health check.
    [[nodiscard]] std::shared_ptr<boost::redis::connection> connect(int port, std::string password = {}) {
        auto connection = std::make_shared<boost::redis::connection>(
            context, boost::redis::logger{boost::redis::logger::level::disabled});
        boost::redis::config config;
        config.addr.port = std::to_string(port);
        config.password = std::move(password);
        config.health_check_interval = std::chrono::seconds{0};
        config.reconnect_wait_interval = std::chrono::milliseconds{5};
        connection->async_run(config, boost::asio::consign(boost::asio::detached, connection));
        return connection;
    }

    /// Runs the loop until `condition` holds. The condition may depend on the server, so it is polled.
    void run_until(const std::function<bool()>& condition) {
        const auto end = std::chrono::steady_clock::now() + patience;
        while (!condition()) {
            if (std::chrono::steady_clock::now() > end) throw std::runtime_error("waited in vain");
            context.restart();
            context.run_one_for(std::chrono::milliseconds{2});
        }
    }

    /// Runs `work` to its end, and throws what it throws.
    void run(boost::asio::awaitable<void> work) {
        const auto end = std::make_shared<std::optional<std::exception_ptr>>();
        boost::asio::co_spawn(context, std::move(work), [end](std::exception_ptr thrown) { *end = thrown; });
        run_until([&] { return end->has_value(); });
        if (**end) std::rethrow_exception(**end);
    }

    boost::asio::io_context context;
};

}  // namespace kunci::test
