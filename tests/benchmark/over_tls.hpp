#pragma once

// Where the build has OpenSSL.

#include <kunci/connection/command.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/tls/tls_context.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "server.hpp"
#include "support/loopback.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include <array>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci::benchmark {

/// The least that a lock can cost over TLS: an application that has the two commands ready, writes them with SSL_write, and
/// looks at no more of the answers than it must. It checks nobody, and waits for ever. One thread at a time.
class ByHandOverTls {
  public:
    ByHandOverTls(int port, const std::string& key) {
        constexpr std::string_view token = "0123456789abcdef0123456789abcdef";
        take_ = Command{"SET"}.add(key).add(token).add("NX").add("PX").add("30000").wire();
        give_back_ =
            Command{"EVALSHA"}.add(kunci::detail::scripts::release.sha1).add("1").add(key).add(token).wire();
        const sockaddr_in address = test::loopback(port);
        const int on = 1;
        ::setsockopt(socket_.fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
        if (::connect(socket_.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
            ::SSL_set_fd(session_.get(), socket_.fd()) != 1 || ::SSL_connect(session_.get()) != 1) {
            throw std::runtime_error("by hand: no TLS");
        }
        ask(Command{"SCRIPT"}.add("LOAD").add(kunci::detail::scripts::release.text).wire());
    }

    /// Takes the lock and gives it back.
    void cycle() {
        if (ask(take_) != "+OK\r\n") throw std::runtime_error("by hand: somebody else has the lock");
        if (ask(give_back_) != ":1\r\n") throw std::runtime_error("by hand: the lock was not ours");
    }

  private:
    std::string_view ask(std::string_view command) {
        const int sent = ::SSL_write(session_.get(), command.data(), static_cast<int>(command.size()));
        const int got =
            sent > 0 ? ::SSL_read(session_.get(), answer_.data(), static_cast<int>(answer_.size())) : 0;
        if (got <= 0) throw std::runtime_error("by hand: no answer");
        return {answer_.data(), static_cast<std::size_t>(got)};
    }

    detail::redis::Socket socket_{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
    detail::redis::OpensslContext context_{::SSL_CTX_new(::TLS_client_method())};
    detail::redis::OpensslSession session_{::SSL_new(context_.get())};
    std::array<char, 1024> answer_{};
    std::string take_;
    std::string give_back_;
};

/// The ways in which one thread takes a free lock over TLS, and gives it back at once, on a server of their own.
class WaysOverTls {
  public:
    void by_hand() { by_hand_.cycle(); }
    void token() {
        auto token = locks_.acquire("benchmark");
        if (!locks_.release(token)) throw std::runtime_error("the lock was not ours");
    }
    void guard() { const auto guard = locks_.lock("benchmark"); }

  private:
    const test::ReservedPort reserved_;
    const int port_ = reserved_.number();
    test::RedisServer server_{test::OwnCertificate::instance().server_options(port_)};
    ByHandOverTls by_hand_{port_, "benchmark"};
    DistributedLock<HiredisConnection> locks_{
        HiredisConnection{"rediss://127.0.0.1:" + std::to_string(port_)}, patient};
};

}  // namespace kunci::benchmark
