#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/algo.hpp>
#include <kunci/engine/protocol/client/send_window.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace kunci::detail::protocol {

/// The kinds of work on an event loop. Each has room of its own, so that none crowds out another.
enum class Lane : std::uint8_t {
    holders,       ///< Releases and refreshes that a caller awaits.
    gone_holders,  ///< Releases that nobody awaits.
    single_tries,  ///< Acquires that do not wait.
    first_tries,   ///< Acquires that may wait, until their first result.
    polls,         ///< Those acquires from then on.
    background,    ///< The tasks that pace themselves.
};
inline constexpr std::size_t lanes = static_cast<std::size_t>(Lane::background) + 1;

/// Decides whether a new operation may begin, for a client whose callers do not block. It uses no clock,
/// thread or socket. Not thread-safe.
///
/// Such callers can start any number of operations at once. If all were sent, the last ones would time out
/// behind the others on a healthy server. So new operations wait while many of their `Lane` await a reply. How
/// many, follows from how fast the replies come.
///
/// They do not wait for servers that have stopped replying, because each batch would take a whole timeout. Nor do
/// they wait much while a part of a cluster is silent, because its commands would take the room of all others.
class Admission {
  public:
    /// So many operations of a lane may always await a reply, and usually no more than `most`.
    static constexpr std::size_t least = 32;
    static constexpr std::size_t most = 512;

    /// `timeout`: for one command. It must be limited, as by `background_timeout`.
    Admission(std::size_t nodes, Duration timeout)
        : timeout_{timeout}, nodes_(nodes, Node{SendWindow{timeout / 16}}) {}

    /// Until when an acquire waits for room, or for an earlier release of its key. A single try has no wait of its
    /// own. It gets several timeouts, because a burst on a healthy server must not fail.
    [[nodiscard]] static Deadline latest_begin(const RetryPolicy& policy, Duration operation_timeout) {
        if (!policy.once()) return policy.end_of_first_try(policy.started);
        Deadline latest = policy.started;
        for (int i = 0; i < timeouts_of_single_try; ++i) latest = saturating_add(latest, operation_timeout);
        return latest;
    }

    struct Sent {
        NodeIndex node;
        TimePoint at;
        Deadline deadline;
    };

    /// `awaiting`: how many operations of all lanes awaited a reply when the outcome came.
    void note(const Sent& command, const Outcome& outcome, std::size_t awaiting, TimePoint now) {
        Node& node = nodes_[command.node];
        if (outcome.has_reply()) {
            if (is_distance(node, now - command.at, awaiting)) node.window.forget_quickest();
            node.window.note_answer(command.at, now, awaiting);
            node.newest_answered = std::max(node.newest_answered, command.at);
        } else if (now >= command.deadline) {
            node.window.note_silence(command.at);
            // One server replies in order. So if a later command has got its reply, this one went elsewhere.
            if (node.newest_answered > command.at && outcome.fault().code != Errc::not_sent_in_time)
                node.partly_silent_until = saturating_add(now, timeout_);
        }
    }

    /// `awaiting`: how many operations of the lane await a reply.
    [[nodiscard]] bool allows_another(std::size_t awaiting) const {
        if (awaiting < least) return true;
        std::size_t replying = 0;
        std::size_t with_room = 0;
        for (const Node& each : nodes_) {
            if (each.window.is_silent()) continue;
            ++replying;
            if (awaiting < room_of(each)) ++with_room;
        }
        const std::size_t quorum = quorum_of(nodes_.size());
        return with_room >= quorum || replying < quorum;
    }

    /// Stops sparing the servers. For a client that is ending.
    void hurry() { is_hurried_ = true; }

    /// The latest time since which a quorum has replied.
    [[nodiscard]] TimePoint replied_at() const {
        TimePoint latest = TimePoint::min();
        for (const Node& node : nodes_) {
            const TimePoint at = node.window.replied_at();
            const auto since =
                algo::count_if(nodes_, [&](const Node& other) { return other.window.replied_at() >= at; });
            if (since >= quorum_of(nodes_.size())) latest = std::max(latest, at);
        }
        return latest;
    }

  private:
    static constexpr int timeouts_of_single_try = 5;

    struct Node {
        SendWindow window;
        TimePoint newest_answered = TimePoint::min();  // when that command was sent
        TimePoint partly_silent_until = TimePoint::min();
    };

    [[nodiscard]] std::size_t room_of(const Node& node) const {
        if (is_hurried_ || node.window.replied_at() < node.partly_silent_until) return SendWindow::in_a_hurry;
        return std::min(node.window.size(), most);
    }

    /// Whether a reply is slow because the server is far away. Few commands were in flight, so they are not the
    /// cause. Twice its time must still fit into a timeout.
    [[nodiscard]] bool is_distance(const Node& node, Duration took, std::size_t awaiting) const {
        return node.window.size() == 1 && awaiting <= 3 * least && took <= timeout_ / 3;
    }

    Duration timeout_;
    std::vector<Node> nodes_;
    bool is_hurried_ = false;
};

}  // namespace kunci::detail::protocol
