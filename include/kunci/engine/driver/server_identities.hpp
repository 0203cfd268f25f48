#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::driver {

/// Which server each of several nodes is, whatever its address says. That is learnt for each session, since a name may move to
/// another server. Thread-safe.
class ServerIdentities {
  public:
    /// Two nodes that are one server.
    using Twins = std::pair<protocol::NodeIndex, protocol::NodeIndex>;

    explicit ServerIdentities(std::size_t nodes) : nodes_(nodes) {}

    void leave_to_parent() noexcept {}

    /// Whether `INFO server` should go ahead of the next command to this node.
    [[nodiscard]] bool should_ask(protocol::NodeIndex node) const noexcept {
        return !nodes_[node].known || any_twins_;
    }

    /// Takes the answer to that. A server that does not tell, or not to this user, is taken for one of its own.
    void learn(protocol::NodeIndex node, const Outcome& info, TimePoint now) {
        if (!info.has_reply() || is_temporary_error(info.reply())) return;
        const std::string_view run_id = info_field(info.reply().text(), "run_id").value_or("");
        const std::lock_guard lock{mutex_};
        nodes_[node].remember(
            {info.origin(), run_id.empty() ? 0 : std::hash<std::string_view>{}(run_id) | 1U});
        nodes_[node].learnt_at = now;
        if (!any_twins_) {
            doubt_old_twins(now);
            twins_since_ = now;
        }
        any_twins_ = find_twins().has_value();
    }

    /// Gives a reply the origin that all replies of its server have, by whatever node. Returns false if the server has to be asked
    /// first.
    [[nodiscard]] bool identify(protocol::NodeIndex index, Outcome& outcome) {
        const std::lock_guard lock{mutex_};
        Node& node = nodes_[index];
        if (!outcome.has_reply()) {
            // A fault is the only sign of a new session where the connection tells no origins.
            if (node.sessions.front().origin == 0) node.known = false;
            return true;
        }
        const auto* session = outcome.origin() == 0
                                  ? node.sessions.begin()
                                  : std::ranges::find(node.sessions, outcome.origin(), &Session::origin);
        const bool is_known = session != node.sessions.end();
        if (is_known) outcome.set_origin(session->server);
        if (!is_known) node.known = false;
        return is_known || outcome.reply().is(Reply::Kind::error);  // an error is no vote
    }

    [[nodiscard]] std::optional<Twins> twins() const {
        if (!any_twins_) return std::nullopt;
        const std::lock_guard lock{mutex_};
        return find_twins();
    }
    [[nodiscard]] bool has_twins() const noexcept { return any_twins_; }

    /// Twins whose names may have been put right by now, which only new sessions show. They count as twins again when those do.
    [[nodiscard]] std::optional<Twins> take_twins_to_reconnect(TimePoint now) {
        const std::lock_guard lock{mutex_};
        if (now < saturating_add(twins_since_, fresh_for)) return std::nullopt;
        const std::optional<Twins> twins = find_twins();
        if (twins) nodes_[twins->first].known = nodes_[twins->second].known = false;
        any_twins_ = find_twins().has_value();
        return twins;
    }

  private:
    /// So long an answer is reason enough to refuse locks.
    static constexpr Duration fresh_for = std::chrono::milliseconds{250};

    struct Session {
        std::uint64_t origin = 0;  // as its connection tells it
        std::uint64_t server = 0;  // 0: it does not tell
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

        std::atomic<bool> known{false};  // written with mutex_ held
        TimePoint learnt_at;             // guarded by mutex_
        std::array<Session, 8>
            sessions;  // the newest first; the others may still owe replies. Guarded by mutex_
    };

    /// It loads its data, for example.
    [[nodiscard]] static bool is_temporary_error(const Reply& reply) {
        if (!reply.is(Reply::Kind::error)) return false;
        return not_executed_error(server_error_word(reply.text())).value_or(Errc::acl_denied) !=
               Errc::acl_denied;
    }

    /// With mutex_ held. A node may have moved on since it answered, so both are asked again before anybody is refused for it.
    void doubt_old_twins(TimePoint now) {
        const std::optional<Twins> twins = find_twins();
        if (!twins) return;
        Node& first = nodes_[twins->first];
        Node& second = nodes_[twins->second];
        if (now - (std::min)(first.learnt_at, second.learnt_at) > fresh_for)
            first.known = second.known = false;
    }

    /// With mutex_ held.
    [[nodiscard]] std::optional<Twins> find_twins() const {
        for (protocol::NodeIndex second = 1; second < nodes_.size(); ++second) {
            const std::uint64_t server = nodes_[second].server();
            for (protocol::NodeIndex first = 0; first < second && server != 0; ++first) {
                if (nodes_[first].server() == server) return Twins{first, second};
            }
        }
        return std::nullopt;
    }

    std::vector<Node> nodes_;
    std::atomic<bool> any_twins_{false};  // written with mutex_ held
    mutable std::mutex mutex_;
    TimePoint twins_since_;  // guarded by mutex_
};

}  // namespace kunci::driver
