#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/time.hpp>

#include <asio/awaitable.hpp>
#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/read_until.hpp>
#include <asio/use_awaitable.hpp>
#include <asio/write.hpp>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::benchmark {

/// An Asio socket to a server on loopback, for one command at a time. Each reply must be one line.
///
/// The code by hand and `SocketConnection` both use it. So what one takes longer than the other is kunci's.
class LineSocket {
  public:
    LineSocket(asio::io_context& context, int port) : socket_{context} {
        socket_.connect({asio::ip::address_v4::loopback(), static_cast<std::uint16_t>(port)});
        socket_.set_option(asio::ip::tcp::no_delay{true});
    }

    auto write(const Command& command, auto&& token) {
        output_ = command.wire();
        return asio::async_write(socket_, asio::buffer(output_), std::forward<decltype(token)>(token));
    }
    auto read(auto&& token) {
        input_.clear();
        return asio::async_read_until(socket_, asio::dynamic_buffer(input_), '\n',
                                      std::forward<decltype(token)>(token));
    }

    /// Returns what `read` has received.
    [[nodiscard]] Reply reply() const {
        const std::string text = input_.substr(1, input_.size() - 3);
        if (input_.starts_with('+')) return Reply::status(text);
        if (input_.starts_with(':')) return Reply::integer(std::stoll(text));
        throw std::runtime_error("unexpected reply: " + input_);
    }

  private:
    asio::ip::tcp::socket socket_;
    std::string output_;
    std::string input_;
};

/// What an application would write by hand with Asio. It keeps no deadline, refreshes nothing, and tells no
/// loss. REQUIRES: the server knows the scripts.
class AsioByHand {
  public:
    AsioByHand(asio::io_context& context, int port, std::string key)
        : socket_{context, port}, key_{std::move(key)}, waiters_{"waiters:{" + key_ + "}"} {}

    /// Takes the lock and gives it back. `hands_over`: with the script that also looks for waiters.
    asio::awaitable<void> cycle(bool hands_over) {
        const detail::RandomToken token;
        co_await socket_.write(take(token.view()), asio::use_awaitable);
        co_await socket_.read(asio::use_awaitable);
        if (socket_.reply().text() != "OK") throw std::runtime_error("by hand: the lock was not granted");
        co_await socket_.write(give_back(token.view(), hands_over), asio::use_awaitable);
        co_await socket_.read(asio::use_awaitable);
        if (socket_.reply().integer() != 1) throw std::runtime_error("by hand: the lock was not ours");
    }

  private:
    [[nodiscard]] Command take(std::string_view token) const {
        Command command{"SET"};
        command.add(key_).add(token).add("NX").add("EX").add("30");
        return command;
    }
    [[nodiscard]] Command give_back(std::string_view token, bool hands_over) const {
        Command command{"EVALSHA"};
        if (hands_over) {
            command.add(kunci::detail::scripts::hand_over.sha1).add("2").add(key_).add(waiters_).add(token);
        } else {
            command.add(kunci::detail::scripts::release.sha1).add("1").add(key_).add(token);
        }
        return command;
    }

    LineSocket socket_;
    const std::string key_;
    const std::string waiters_;
};

/// The least `AsyncConnection` that can take a free lock and give it back. It keeps no deadline. A failure
/// ends the event loop with an exception. REQUIRES: the server knows the scripts.
class SocketConnection {
  public:
    SocketConnection(asio::io_context& context, int port) : socket_{context, port} {}

    void send(const Command& command, Deadline /*deadline*/, std::function<void(Outcome)> done) {
        if (done_) throw std::logic_error("the socket takes one command at a time");
        done_ = std::move(done);
        socket_.write(command, [this](asio::error_code error, std::size_t /*bytes*/) {
            if (error) throw asio::system_error{error};
            receive();
        });
    }

  private:
    void receive() {
        socket_.read([this](asio::error_code error, std::size_t /*bytes*/) {
            if (error) throw asio::system_error{error};
            std::exchange(done_, nullptr)(socket_.reply());
        });
    }

    LineSocket socket_;
    std::function<void(Outcome)> done_;
};

}  // namespace kunci::benchmark
