#pragma once

#include <kunci/connection/server_error.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "answers.hpp"
#include "options.hpp"
#include "servers.hpp"

#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::command {

/// One server that `kunci doctor` examines, and the keys that it may write there. Nobody else uses those keys.
class Patient {
  public:
    /// Sends nothing. Throws `std::invalid_argument` if the URL or an option makes no sense.
    Patient(std::string url, const ServerOptions& options) : url_{std::move(url)}, options_{options} {}

    /// A further connection. A server that is too young to have a vote is examined all the same.
    [[nodiscard]] HiredisConnection connect_again() const {
        ServerOptions at_any_age = options_;
        at_any_age.connection.min_uptime = {};
        return connect(url_, at_any_age);
    }

    /// The answer, which may be an error. Throws an `Error` if there is none in time.
    Reply ask(const std::vector<std::string_view>& words) {
        return command::ask(connection_, options_.client.operation_timeout, words);
    }
    /// Throws an `Error` also if the answer is an error, but for one that begins with `tolerated`.
    void require(const std::vector<std::string_view>& words, std::string_view tolerated = {}) {
        check(connection_, ask(words), tolerated);
    }

    [[nodiscard]] const ServerOptions& options() const { return options_; }
    [[nodiscard]] RedisUrl url() const { return parse_redis_url(url_); }
    [[nodiscard]] std::string address() const { return std::string{connection_.address()}; }

    [[nodiscard]] const std::string& lock_name() const { return name_; }
    [[nodiscard]] std::string_view lock_key() const { return key_.view(); }
    [[nodiscard]] std::string_view counter_key() const { return counter_; }

  private:
    const std::string url_;
    const ServerOptions& options_;
    HiredisConnection connection_ = connect_again();
    const std::string name_ =
        "kunci-doctor:" + std::to_string(std::random_device{}()) + std::to_string(std::random_device{}());
    const LockKey key_{options_.client.key_prefix, name_};
    const std::string counter_ = fencing_counter_key(key_.view());
};

/// Whether the reply is an error that begins with this word.
[[nodiscard]] inline bool is_error(const Reply& reply, std::string_view word) {
    return reply.is(Reply::Kind::error) && server_error_word(reply.text()) == word;
}

/// What the user can do about an error.
[[nodiscard]] inline std::string remedy(const Error& error) {
    if (error.code() == Errc::unreachable) return "see whether the server is up, and the URL right";
    if (error.code() == Errc::not_permitted) return "give the URL the right user and password";
    if (error.code() == Errc::tls_failed) return "give the right --tls options, or another URL";
    if (error.code() == Errc::misconfigured) return "give the URL the right server, port and db";
    return "look at the server's log, its memory and its disk";
}

}  // namespace kunci::command
