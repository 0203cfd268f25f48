#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/protocol/node/dialect.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>

#include <string_view>

namespace kunci::protocol {

/// Builds the commands that some servers have of their own, in place of the lock scripts.
class OwnCommands {
  public:
    /// REQUIRES: the strings behind `key` and `token` outlive this.
    OwnCommands(std::string_view key, std::string_view token) : key_{key}, token_{token} {}

    /// Whether the reply to `remove` or `replace` says that the key held the token.
    [[nodiscard]] static bool has_matched(const Reply& reply) {
        return reply.integer() == 1 || grants_set(reply);
    }

    /// Deletes the key if it holds the token. REQUIRES: `means` is neither `script` nor `cas`.
    [[nodiscard]] Command remove(Means means) const {
        if (means == Means::set_ifeq) return set_if_equal("released").add("PXAT").add(1);  // in 1970
        Command command{means == Means::delex ? "DELEX" : means == Means::delifeq ? "DELIFEQ" : "CAD"};
        command.add_key(key_);
        if (means == Means::delex) command.add("IFEQ");
        command.add(token_);
        return command;
    }

    /// Sets value and TTL if the key holds the token. Unlike the scripts, it may shorten the TTL.
    /// REQUIRES: `means` is `set_ifeq` or `cas`.
    [[nodiscard]] Command replace(Means means, std::string_view value, std::string_view ttl_in_ms) const {
        Command command =
            means == Means::cas ? Command{"CAS"}.add_key(key_).add(token_).add(value) : set_if_equal(value);
        command.add("PX").add(ttl_in_ms);
        return command;
    }

    /// Takes the key if it is free, and replies nil then. Otherwise it replies with the key's value.
    [[nodiscard]] Command take(std::string_view ttl_in_ms) const {
        Command command{"SET"};
        command.set_grant_test([](const Reply& reply) { return reply.is(Reply::Kind::nil); });
        return command.add_key(key_).add(token_).add("NX").add("GET").add("PX").add(ttl_in_ms);
    }

  private:
    [[nodiscard]] Command set_if_equal(std::string_view value) const {
        return Command{"SET"}.add_key(key_).add(value).add("IFEQ").add(token_);
    }

    std::string_view key_;
    std::string_view token_;
};

}  // namespace kunci::protocol
