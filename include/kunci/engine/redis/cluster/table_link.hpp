#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/dialer.hpp>
#include <kunci/engine/redis/connect/reply_parser.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>

#include <poll.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace kunci::detail::redis {

using SeemsForeign = std::function<bool(const cluster::Layout&)>;

/// Sends CLUSTER SLOTS on a session that `connector` has made. If the table seems foreign, it asks for all nodes,
/// too: replicas that no table has listed may have replaced all masters. `asked_host`: see `announced_address`.
[[nodiscard]] inline cluster::Answer ask_for_table(Session& session, Connector& connector,
                                                   std::string_view asked_host,
                                                   const SeemsForeign& seems_foreign, const Limit& limit) {
    constexpr std::size_t largest_table = std::size_t{64} << 20U;  // four times one with each slot apart
    std::vector<Reply> replies;
    std::optional<SessionError> error;
    const auto has_answer = [&](std::string_view subcommand) {
        replies.clear();
        session.limit_replies(largest_table);
        // Read even if sending fails: a server that refuses a connection says why before it closes.
        static_cast<void>(session.send(Command{"CLUSTER"}.add(subcommand).wire(), limit));
        error = session.receive(replies, limit);
        session.limit_replies(large_reply_limit);
        return !replies.empty();
    };
    if (!has_answer("SLOTS")) return connector.trouble_of(session, *error, limit);
    cluster::Answer answer = cluster::answer_in(replies.front(), asked_host);
    auto* layout = std::get_if<cluster::Layout>(&answer);
    if (layout == nullptr || !seems_foreign(*layout)) return answer;
    if (!has_answer("NODES")) return connector.trouble_of(session, *error, limit);
    layout->further_ids = cluster::node_ids_in(replies.front());
    return answer;
}

/// Asks the nodes of a cluster for the table of slots. The connections to the last two stay open. Not thread-safe.
class TableLink {
  public:
    explicit TableLink(const Target& cluster) : target_{cluster.for_asking()} {}

    [[nodiscard]] cluster::Answer ask(const detail::Contact& node, const SeemsForeign& seems_foreign,
                                      const Limit& limit) {
        if (open_[last_].node != node) last_ = 1 - last_;
        Open& open = open_[last_];
        // A session that has input was closed by the server.
        if (open.session && (open.node != node || is_ready(open.session->fd(), POLLIN))) open.session.reset();
        Dialer& dialer = dialer_for(node);
        if (!open.session) {
            open.node = node;
            if (std::optional<cluster::Trouble> trouble = dialer.connect(node, open.session, limit)) {
                last_ = 1 - last_;  // the next node takes this place, and not that of a working session
                return *trouble;
            }
        }
        cluster::Answer answer =
            ask_for_table(*open.session, dialer.connector(), node.name(), seems_foreign, limit);
        if (std::holds_alternative<cluster::Trouble>(answer)) open.session.reset();
        return answer;
    }

    void close() noexcept {
        for (Open& each : open_) each.session.reset();
    }

  private:
    struct Open {
        detail::Contact node;
        std::unique_ptr<Session> session;
    };

    /// A node keeps its dialer, and so a look-up that was too slow for the last question.
    [[nodiscard]] Dialer& dialer_for(const detail::Contact& node) {
        constexpr std::size_t most = 32;
        const auto found = std::ranges::find(dialers_, node, &std::pair<detail::Contact, Dialer>::first);
        if (found != dialers_.end()) {
            dialers_.splice(dialers_.begin(), dialers_, found);
        } else {
            dialers_.emplace_front(node, target_);
        }
        if (dialers_.size() > most) dialers_.pop_back();
        return dialers_.front().second;
    }

    const Target target_;
    std::list<std::pair<detail::Contact, Dialer>> dialers_;  // the last one used comes first
    std::array<Open, 2> open_;
    std::size_t last_ = 0;  // the index of the one that was used last
};

}  // namespace kunci::detail::redis
