#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <string>
#include <utility>
#include <variant>

namespace kunci {

/// The reason why a command has no reply.
struct Fault {
    /// Whether the command may have reached the server.
    enum class Delivery {
        not_sent,        ///< No byte was sent. The command was not executed, and never will be.
        maybe_executed,  ///< Bytes were sent. The command may have been executed, or may be later.
    };

    /// Whether the command may have reached the server.
    Delivery delivery = Delivery::maybe_executed;
    /// The cause of the fault.
    /// - A network failure has a code in the group `Errc::unreachable` or `Errc::maybe_executed`.
    /// - A rejected connection has a code in the group `Errc::server_refused`, `Errc::not_permitted` or
    ///   `Errc::misconfigured`. The delivery must then be `Delivery::not_sent`.
    /// - A call that was cancelled before its deadline has `Errc::cancelled`.
    Errc code = Errc::maybe_executed;
    /// What happened and at which address, for people to read. It must not contain a password or a token.
    std::string message = {};
    /// The first word of the server's error if it rejected the connection. Otherwise empty.
    std::string code_word = {};
    /// True if the server has refused a login, and the next connection may have another one, such as a fresh token.
    /// A wait without a limit then goes on, if the server has worked before.
    bool login_may_change = false;

    /// Creates a fault for a command that was certainly not sent.
    [[nodiscard]] static Fault not_sent(Errc code, std::string message, std::string code_word = {}) {
        return {Delivery::not_sent, code, std::move(message), std::move(code_word)};
    }
    /// Creates a fault for a command that may have reached the server.
    [[nodiscard]] static Fault maybe_executed(std::string message, Errc code = Errc::maybe_executed) {
        return {Delivery::maybe_executed, code, std::move(message), {}};
    }
};

/// The result of one command: either the server's `Reply` or a `Fault`. Value type; not thread-safe.
class Outcome {
  public:
    /// Converts implicitly from a reply, which is copied.
    Outcome(const Reply& reply) : value_{reply} {}  // NOLINT: implicit, an outcome is a reply or a fault
    /// Converts implicitly from a reply, which is moved.
    Outcome(Reply&& reply) noexcept : value_{std::move(reply)} {}  // NOLINT: implicit, as above
    /// Converts implicitly from a fault.
    Outcome(Fault fault) : value_{std::move(fault)} {}  // NOLINT: implicit, as above
    /// Creates an outcome from a reply, its `origin()` and its `restart_grace()`.
    Outcome(Reply&& reply, std::uint64_t origin, Duration grace = Duration::zero()) noexcept
        : value_{std::move(reply)}, origin_{origin}, restart_grace_{grace} {}

    /// Returns true for a reply, including an error reply, and false for a fault.
    [[nodiscard]] bool has_reply() const noexcept { return std::holds_alternative<Reply>(value_); }
    /// Returns the reply. REQUIRES: `has_reply()` is true.
    [[nodiscard]] const Reply& reply() const {
        KUNCI_ASSERT(has_reply());
        return std::get<Reply>(value_);
    }
    /// Returns the fault. REQUIRES: `has_reply()` is false.
    [[nodiscard]] const Fault& fault() const {
        KUNCI_ASSERT(!has_reply());
        return std::get<Fault>(value_);
    }

    /// Returns a number that identifies the source of the reply, or 0 if that is unknown. Replies of one
    /// `Connection` with the same origin come from the same server, or for one key of a cluster from
    /// the same data. A connection should increment the number
    /// each time it connects.
    [[nodiscard]] std::uint64_t origin() const noexcept { return origin_; }
    /// Sets the value that `origin()` returns.
    void set_origin(std::uint64_t origin) noexcept { origin_ = origin; }

    /// Returns how much longer the server of the reply needs to be 1.5 s old. Until then it may have forgotten a holder
    /// that does not know it yet, so a lock client takes no lock from it. 0 if the server is older, or its age is
    /// unknown.
    [[nodiscard]] Duration restart_grace() const noexcept { return restart_grace_; }

  private:
    std::variant<Reply, Fault> value_;
    std::uint64_t origin_ = 0;
    Duration restart_grace_{0};
};

}  // namespace kunci
