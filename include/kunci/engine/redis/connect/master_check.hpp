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
        const std::optional<Reply> pong = ask(session, Command{"PING"}, limit);
        if (!pong || (pong->is(Reply::Kind::error) && server_error_word(pong->text()) != "NOPERM"))
            return false;
        if (std::exchange(has_closed_at_role_, false)) return true;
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

  private:
    [[nodiscard]] static std::optional<Reply> ask(Session& session, const Command& command,
                                                  const Limit& limit) {
        std::vector<Reply> replies;
        if (!session.send(command.wire(), limit).empty() || session.receive(replies, limit))
            return std::nullopt;
        if (replies.size() != 1 || session.has_more()) return std::nullopt;
        return std::move(replies.front());
    }

    bool has_closed_at_role_ = false;  // as twemproxy does; the next session is then not asked
};

}  // namespace kunci::detail::redis
