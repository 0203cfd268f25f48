#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/cluster/table_answer.hpp>
#include <kunci/engine/hiredis/connector.hpp>
#include <kunci/engine/hiredis/session.hpp>
#include <kunci/engine/hiredis/socket_mark.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/errc.hpp>

#include <poll.h>

#include <memory>
#include <optional>
#include <stdexcept>
#include <variant>
#include <vector>

namespace kunci::hiredis_detail {

/// Asks a node of a cluster for the table of slots. The connection stays open until another node is asked. Not
/// thread-safe.
class TableLink {
  public:
    explicit TableLink(const Target& cluster)
        : target_{cluster.for_asking().placeholder()}, connector_{target_} {}

    /// Called in a forked child instead of the destructor.
    void leave_to_parent() noexcept { mark_.close_inherited(); }

    [[nodiscard]] cluster::Answer ask(const HostAndPort& node, const Limit& limit) {
        // A session that has input was closed by the server.
        if (session_ && (node != node_ || is_ready(session_->fd(), POLLIN))) close();
        if (!session_) {
            if (std::optional<cluster::Trouble> trouble = connect(node, limit)) return *trouble;
        }
        cluster::Answer answer = exchange(limit);
        if (std::holds_alternative<cluster::Trouble>(answer)) close();
        return answer;
    }

    void close() noexcept {
        mark_.clear();
        session_.reset();
    }

  private:
    [[nodiscard]] std::optional<cluster::Trouble> connect(const HostAndPort& node, const Limit& limit) {
        try {
            if (node != node_) {
                node_ = {};
                connector_.redirect(target_.at(node));
                node_ = node;
            }
        } catch (const std::invalid_argument& error) {
            return cluster::Trouble{Errc::misconfigured, error.what()};
        }
        if (const std::optional<Fault> fault = connector_.connect(session_, limit, limit.deadline()))
            return connector_.trouble_of(*fault);
        mark_.set(session_->fd());
        return std::nullopt;
    }

    [[nodiscard]] cluster::Answer exchange(const Limit& limit) {
        // Read even if sending fails: a server that refuses a connection says why before it closes.
        static_cast<void>(session_->send(Command{"CLUSTER"}.add("SLOTS").wire(), limit));
        std::vector<Reply> replies;
        const std::optional<Ending> ending = session_->receive(replies, limit);
        if (!replies.empty()) return cluster::answer_in(replies.front(), node_.host);
        return connector_.trouble_of(*session_, *ending, limit);
    }

    const Target target_;
    Connector connector_;
    HostAndPort node_;  // where the connector leads
    std::unique_ptr<Session> session_;
    SocketMark mark_;
};

}  // namespace kunci::hiredis_detail
