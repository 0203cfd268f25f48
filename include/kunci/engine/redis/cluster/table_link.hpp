#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/os/tcp.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/reply_parser.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/backoff.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <expected>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::redis {

using SeemsForeign = std::function<bool(const cluster::Layout&)>;

/// Sends CLUSTER SLOTS on a session that `connector` has made. If the table seems foreign, it asks for all nodes,
/// too: replicas that no table has listed may have replaced all masters. `asked_host`: see `announced_address`.
[[nodiscard]] inline cluster::Answer ask_for_table(Session& session, Connector& connector,
                                                   std::string_view asked_host,
                                                   const SeemsForeign& seems_foreign, const Limit& limit) {
    constexpr std::size_t largest_table = std::size_t{64} << 20U;  // four times one with each slot apart
    Reply reply = Reply::nil();
    const auto ask = [&](std::string_view subcommand) {
        session.limit_replies(largest_table);
        auto trouble =
            connector.ask(session, Command{"CLUSTER"}.add(subcommand).wire(), limit, [&](auto& replies) {
                if (!replies.empty()) reply = std::move(replies.front());
                return !replies.empty();
            });
        session.limit_replies(large_reply_limit);
        return trouble;
    };
    if (auto trouble = ask("SLOTS")) return std::unexpected{*std::move(trouble)};
    cluster::Answer answer = cluster::answer_in(reply, asked_host);
    if (!answer || !seems_foreign(*answer)) return answer;
    if (auto trouble = ask("NODES")) return std::unexpected{*std::move(trouble)};
    answer->further_ids = cluster::node_ids_in(reply);
    return answer;
}

/// Asks the nodes of a cluster for the table of slots. Not thread-safe.
///
/// In trouble every client asks all nodes in turn, and the handshakes of TLS would then be the greater trouble. So a
/// connection stays open between its turns, and a node that is too slow gets no new one for a while.
class TableLink {
  public:
    explicit TableLink(const Target& cluster) : target_{cluster.for_asking()} {}

    /// `may_spare`: the client can do without this answer, because it has a table.
    [[nodiscard]] cluster::Answer ask(const Contact& node, const SeemsForeign& seems_foreign,
                                      const Limit& limit, bool may_spare) {
        Asked& asked = move_to_front(node);
        const TimePoint begun = asked.at = SteadyClock::now();
        close_unused(begun);
        if (begun < asked.backoff.retry_at())
            return std::unexpected{Trouble{Errc::connect_timeout, "no answer in time to the last question"}};
        // A session that has input was closed by the server.
        if (asked.session && wait_ready(asked.session->fd(), POLLIN, TimePoint::min()) != 0)
            asked.session.reset();
        const TimePoint reached_before = asked.connector.began_at();
        const auto trouble = asked.session ? std::nullopt : asked.connector.dial(node, asked.session, limit);
        cluster::Answer answer =
            trouble ? std::unexpected{*trouble}
                    : ask_for_table(*asked.session, asked.connector, node.name(), seems_foreign, limit);
        if (answer) {
            asked.backoff.succeeded();
            return answer;
        }
        const bool was_reached = asked.session ? !os::link_state(asked.session->fd()).is_retransmitting
                                               : asked.connector.began_at() != reached_before;
        asked.session.reset();
        const TimePoint now = SteadyClock::now();
        if (may_spare && target_.url.tls && was_reached && limit.has_passed(now)) asked.backoff.failed(now);
        return answer;
    }

    void close() noexcept {
        for (Asked& each : asked_) each.session.reset();
    }

  private:
    /// A node keeps its connector, and so a look-up that was too slow for the last question.
    struct Asked {
        Asked(Contact contact, const Target& target) : node{std::move(contact)}, connector{target} {}

        Contact node;
        Connector connector;
        std::unique_ptr<Session> session;
        TimePoint at;
        Backoff backoff{std::chrono::seconds{4}, std::chrono::seconds{16}};
    };

    /// The last two stay open in any case. They take turns while all is well.
    void close_unused(TimePoint now) noexcept {
        constexpr Duration linger = std::chrono::seconds{3};
        std::size_t open = 0;
        for (Asked& each : asked_) {
            if (each.session && ++open > 2 && now - each.at > linger) each.session.reset();
        }
    }

    [[nodiscard]] Asked& move_to_front(const Contact& node) {
        constexpr std::size_t most = 32;
        const auto found = std::ranges::find(asked_, node, &Asked::node);
        if (found == asked_.end()) asked_.emplace_front(node, target_);
        if (found != asked_.end()) asked_.splice(asked_.begin(), asked_, found);
        if (asked_.size() > most) asked_.pop_back();
        return asked_.front();
    }

    const Target target_;
    std::list<Asked> asked_;
};

}  // namespace kunci::detail::redis
