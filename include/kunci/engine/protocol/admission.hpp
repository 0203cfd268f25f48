#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/send_window.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <vector>

namespace kunci::protocol {

/// Decides whether a new operation may begin, for a client whose callers do not block. It uses no clock,
/// thread or socket. Not thread-safe.
///
/// Such callers can start any number of operations at once. If all were sent, the last ones would time out
/// behind the others on a healthy server. So new operations wait while many await a reply. How many, follows
/// from how fast the replies come.
///
/// They do not wait for servers that have stopped replying, because each batch would take a whole timeout.
class Admission {
  public:
    /// So many operations may always await a reply, and never more than `most`.
    static constexpr std::size_t least = 32;
    static constexpr std::size_t most = 512;

    /// `timeout`: for one command. It must be limited, as by `background_timeout`.
    Admission(std::size_t nodes, Duration timeout) : nodes_(nodes, Node{SendWindow{timeout / 16}}) {}

    struct Sent {
        NodeIndex node;
        TimePoint at;
        Deadline deadline;
    };

    /// `awaiting`: how many operations awaited a reply when the outcome came.
    void note(const Sent& command, const Outcome& outcome, std::size_t awaiting, TimePoint now) {
        Node& node = nodes_[command.node];
        if (outcome.has_reply()) {
            node.window.note_answer(now - command.at, awaiting);
            node.replied_at = now;
            node.is_silent = false;
        } else if (now >= command.deadline) {
            node.window.note_silence();
            node.is_silent |= node.replied_at <= command.at;
        }
    }

    [[nodiscard]] bool allows_another(std::size_t awaiting) const {
        if (awaiting < least) return true;
        std::size_t replying = 0;
        std::size_t with_room = 0;
        for (const Node& each : nodes_) {
            if (each.is_silent) continue;
            ++replying;
            if (awaiting < (std::min)(each.window.size(), most)) ++with_room;
        }
        const std::size_t quorum = quorum_of(nodes_.size());
        return with_room >= quorum || replying < quorum;
    }

  private:
    struct Node {
        SendWindow window;
        TimePoint replied_at = (TimePoint::min)();
        bool is_silent = false;  // it has replied to nothing during the whole time of a command
    };

    std::vector<Node> nodes_;
};

}  // namespace kunci::protocol
