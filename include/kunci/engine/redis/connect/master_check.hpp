#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/engine/redis/connect/login.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/time.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// Checks a new session before a working one is given up for it: its server must answer, and be no replica. A server
/// that does not tell its role counts as a master. Not thread-safe.
class MasterCheck {
  public:
    [[nodiscard]] bool passes(Session& session, const Limit& limit) {
        const bool asks_role = !std::exchange(has_closed_at_role_, false);
        const std::optional<Reply> pong = ask(session, Command{"PING"}, limit);
        if (!pong) return false;
        if (pong->is(Reply::Kind::error) && server_error_word(pong->text()) != "NOPERM") {
            was_refused_ = server_error_word(pong->text()) == "NOAUTH";
            return false;
        }
        if (!asks_role) return true;
        std::optional<Reply> reply = ask(session, Command{"ROLE"}, limit);
        // Many accounts lack ROLE. From Redis 7.0 on, HELLO needs no right.
        if (reply && reply->is(Reply::Kind::error)) reply = ask(session, Command{"HELLO"}.add(2), limit);
        if (!reply) {
            has_closed_at_role_ = !limit.has_passed(SteadyClock::now());
            return false;
        }
        const std::string role = role_in(*reply);
        return role != "slave" && role != "replica";
    }

    /// Whether the server has closed the connection at ROLE, as twemproxy does. The next session is not asked that.
    [[nodiscard]] bool wants_another_session() const noexcept { return has_closed_at_role_; }
    /// Whether the server wants a login that the client lacks.
    [[nodiscard]] bool was_refused() const noexcept { return was_refused_; }

  private:
    [[nodiscard]] static std::optional<Reply> ask(Session& session, const Command& command,
                                                  const Limit& limit) {
        std::vector<Reply> replies;
        if (!session.send(command.wire(), limit).empty() || session.receive(replies, limit))
            return std::nullopt;
        if (replies.size() != 1 || session.has_more()) return std::nullopt;
        return std::move(replies.front());
    }

    bool has_closed_at_role_ = false;
    bool was_refused_ = false;
};

}  // namespace kunci::detail::redis
