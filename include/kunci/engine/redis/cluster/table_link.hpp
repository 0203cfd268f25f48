#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/algo.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/reply_parser.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <array>
#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <variant>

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
    if (auto trouble = ask("SLOTS")) return *std::move(trouble);
    cluster::Answer answer = cluster::answer_in(reply, asked_host);
    auto* layout = std::get_if<cluster::Layout>(&answer);
    if (layout == nullptr || !seems_foreign(*layout)) return answer;
    if (auto trouble = ask("NODES")) return *std::move(trouble);
    layout->further_ids = cluster::node_ids_in(reply);
    return answer;
}

/// Asks the nodes of a cluster for the table of slots. The connections to the last two stay open. Not thread-safe.
class TableLink {
  public:
    explicit TableLink(const Target& cluster) : target_{cluster.for_asking()} {}

    [[nodiscard]] cluster::Answer ask(const Contact& node, const SeemsForeign& seems_foreign,
                                      const Limit& limit) {
        if (open_[last_].node != node) last_ = 1 - last_;
        Open& open = open_[last_];
        // A session that has input was closed by the server.
        if (open.session &&
            (open.node != node || wait_ready(open.session->fd(), POLLIN, (TimePoint::min)()) != 0))
            open.session.reset();
        Connector& connector = connector_for(node);
        if (!open.session) {
            open.node = node;
            if (std::optional<Trouble> trouble = connector.dial(node, open.session, limit)) {
                last_ = 1 - last_;  // the next node takes this place, and not that of a working session
                return *trouble;
            }
        }
        cluster::Answer answer = ask_for_table(*open.session, connector, node.name(), seems_foreign, limit);
        if (std::holds_alternative<Trouble>(answer)) open.session.reset();
        return answer;
    }

    void close() noexcept {
        for (Open& each : open_) each.session.reset();
    }

  private:
    struct Open {
        Contact node;
        std::unique_ptr<Session> session;
    };

    /// A node keeps its connector, and so a look-up that was too slow for the last question.
    [[nodiscard]] Connector& connector_for(const Contact& node) {
        constexpr std::size_t most = 32;
        const auto found = algo::find(connectors_, node, &std::pair<Contact, Connector>::first);
        if (found != connectors_.end()) {
            connectors_.splice(connectors_.begin(), connectors_, found);
        } else {
            connectors_.emplace_front(node, target_);
        }
        if (connectors_.size() > most) connectors_.pop_back();
        return connectors_.front().second;
    }

    const Target target_;
    std::list<std::pair<Contact, Connector>> connectors_;  // the last one used comes first
    std::array<Open, 2> open_;
    std::size_t last_ = 0;  // the index of the one that was used last
};

}  // namespace kunci::detail::redis
