#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/engine/driver/notify.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/quorum/node_health.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <array>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kunci::driver {

/// Records which servers of a Redlock are missed or back, until a thread that may call the observer calls
/// `notify`. Thread-safe.
class ServerEvents {
  public:
    void leave_to_parent() noexcept {}

    /// Records the outcome of any command. May throw `std::bad_alloc`.
    void note(protocol::NodeIndex index, const Outcome& outcome, TimePoint now) {
        std::optional<protocol::Verdict> failure = failure_in(outcome);
        const std::lock_guard lock{mutex_};
        Node& node = nodes_[index];
        if (!failure) return node.health.note_answer(shows_a_write(outcome.reply()));
        failure->node = index;
        if (node.health.note_failure(failure->code, failure->in_reply, now)) node.cause = *std::move(failure);
    }

    /// Notifies the observer of the changes since the last call. May throw `std::bad_alloc`.
    void notify(Observer& observer, Transport& transport, TimePoint now) {
        for (protocol::NodeIndex index = 0; index < transport.nodes(); ++index) {
            std::unique_lock lock{mutex_};
            const auto change = nodes_[index].health.take_change(now);
            if (!change) continue;
            const protocol::Verdict cause = nodes_[index].cause;
            lock.unlock();
            const bool missed = change == protocol::NodeHealth::Change::missed;
            std::string server = transport.address(index);
            const std::string words = missed ? protocol::words_of_one(cause, server) : std::string{};
            if (server.empty()) server = "number " + std::to_string(index + 1);
            driver::notify(&observer, {.kind = missed ? Event::Kind::server_missed : Event::Kind::server_back,
                                       .error = missed ? make_error_code(cause.code) : std::error_code{},
                                       .detail = words,
                                       .server = server});
        }
    }

  private:
    struct Node {
        protocol::NodeHealth health;
        protocol::Verdict cause;  // why the node is missed
    };

    [[nodiscard]] static std::optional<protocol::Verdict> failure_in(const Outcome& outcome) {
        if (!outcome.has_reply()) return protocol::detail::interpret_fault(outcome.fault());
        if (!is_error(outcome)) return std::nullopt;
        protocol::Verdict verdict =
            protocol::detail::interpret_error(std::string{without_arguments(outcome.reply().text())});
        if (verdict.is_definite() || verdict.answer == protocol::Verdict::Answer::no_script)
            return std::nullopt;
        verdict.in_reply = true;
        return verdict;
    }

    /// Whether `reply` confirms a SET, a claim, a refresh or a release.
    [[nodiscard]] static bool shows_a_write(const Reply& reply) {
        const Reply& first = reply.elements().empty() ? reply : reply.elements().front();
        return first.is(Reply::Kind::status) || (first.is(Reply::Kind::integer) && first.integer() > 0);
    }

    std::mutex mutex_;
    std::array<Node, kunci::detail::NodeSet::capacity> nodes_;  // guarded by mutex_
};

}  // namespace kunci::driver
