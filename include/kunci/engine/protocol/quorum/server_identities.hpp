#pragma once

#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::protocol {

/// Tracks which server is behind each node, regardless of its address. The identity is learnt again for each
/// session, because a host name may move to another server. It uses no clock, thread or socket. Not
/// thread-safe.
class ServerIdentities {
  public:
    /// Two nodes that lead to the same server.
    using Twins = std::pair<NodeIndex, NodeIndex>;

    explicit ServerIdentities(std::size_t nodes) : nodes_(nodes) {}

    /// Whether `INFO server` should be sent before the next command to this node.
    [[nodiscard]] bool should_ask(NodeIndex node) const noexcept { return !nodes_[node].known || any_twins_; }

    /// Records the outcome of `INFO server`. A server that reports no `run_id`, or denies the command to this
    /// user, counts as distinct from all others.
    void learn(NodeIndex node, const Outcome& info, TimePoint now) {
        if (!info.has_reply()) return;
        if (info.reply().is(Reply::Kind::error) && is_temporary_error(info.reply().text())) return;
        nodes_[node].remember({info.origin(), hash_of_run_id(info.reply().text())});
        nodes_[node].learnt_at = now;
        if (!any_twins_) {
            doubt_old_twins(now);
            twins_since_ = now;
        }
        any_twins_ = find_twins().has_value();
    }

    /// Sets the origin of a reply to the identity of its server, which is the same through every node.
    /// Returns false if the server must be asked for its identity first.
    [[nodiscard]] bool identify(NodeIndex index, Outcome& outcome) {
        Node& node = nodes_[index];
        if (!outcome.has_reply()) {
            // If the connection reports no origins, a fault is the only sign of a new session.
            if (node.sessions.front().origin == 0) node.known = false;
            return true;
        }
        const auto* session = outcome.origin() == 0
                                  ? node.sessions.begin()
                                  : std::ranges::find(node.sessions, outcome.origin(), &Session::origin);
        const bool is_known = session != node.sessions.end();
        if (is_known) outcome.set_origin(session->server);
        if (!is_known) node.known = false;
        return is_known || outcome.reply().is(Reply::Kind::error);  // an error is not a vote
    }

    /// Why the nodes cannot form a quorum, or "".
    [[nodiscard]] std::string why_no_quorum(const Addresses& addresses) const {
        const std::optional<Twins> twins = any_twins_ ? find_twins() : std::nullopt;
        if (!twins) return {};
        const auto name = [&](NodeIndex node) {
            return "number " + std::to_string(node + 1) +
                   (addresses[node].empty() ? "" : " (" + addresses[node] + ')');
        };
        return "the servers " + name(twins->first) + " and " + name(twins->second) +
               " of this Redlock are one and the same: it would have two votes";
    }
    [[nodiscard]] bool has_twins() const noexcept { return any_twins_; }

    /// Returns twins that should reconnect, and forgets their identities. Their host names may have been
    /// corrected, which only a new session shows. They count as twins again if the new sessions confirm it.
    [[nodiscard]] std::optional<Twins> take_twins_to_reconnect(TimePoint now) {
        if (now < saturating_add(twins_since_, times::fresh_identity)) return std::nullopt;
        const std::optional<Twins> twins = find_twins();
        if (twins) nodes_[twins->first].known = nodes_[twins->second].known = false;
        any_twins_ = find_twins().has_value();
        return twins;
    }

  private:
    struct Session {
        std::uint64_t origin = 0;  // as reported by the connection
        std::uint64_t server = 0;  // 0: the server reports no identity
    };

    struct Node {
        void remember(Session session) {
            auto* place = std::find_if(sessions.begin(), sessions.end() - 1,
                                       [&](const Session& each) { return each.origin == session.origin; });
            *place = session;
            std::rotate(sessions.begin(), place, place + 1);
            known = true;
        }
        [[nodiscard]] std::uint64_t server() const { return known ? sessions.front().server : 0; }

        bool known = false;
        TimePoint learnt_at;
        // Newest first. Older sessions may still deliver replies.
        std::array<Session, 8> sessions;
    };

    /// Forgets the identities of twins if one of them is stale: that node may lead to another server by now.
    /// Both are then asked again before a lock is refused.
    void doubt_old_twins(TimePoint now) {
        const std::optional<Twins> twins = find_twins();
        if (!twins) return;
        Node& first = nodes_[twins->first];
        Node& second = nodes_[twins->second];
        if (now - std::min(first.learnt_at, second.learnt_at) > times::fresh_identity)
            first.known = second.known = false;
    }

    [[nodiscard]] std::optional<Twins> find_twins() const {
        for (NodeIndex second = 1; second < nodes_.size(); ++second) {
            const std::uint64_t server = nodes_[second].server();
            for (NodeIndex first = 0; first < second && server != 0; ++first) {
                if (nodes_[first].server() == server) return Twins{first, second};
            }
        }
        return std::nullopt;
    }

    std::vector<Node> nodes_;
    bool any_twins_ = false;
    TimePoint twins_since_;
};

}  // namespace kunci::detail::protocol
