#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/quorum/node_health.hpp>
#include <kunci/engine/tasks/notify.hpp>
#include <kunci/engine/tasks/transport/addresses.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <array>
#include <mutex>
#include <string>

namespace kunci::detail::tasks {

/// Records which servers of a Redlock are missed or back, until a thread that may call the observer calls
/// `notify`. Thread-safe.
class ServerEvents {
  public:
    void leave_to_parent() noexcept {}

    /// Records the outcome of any command. May throw `std::bad_alloc`.
    void note(protocol::NodeIndex index, const Outcome& outcome, TimePoint now) {
        const std::lock_guard lock{mutex_};
        nodes_[index].note(outcome, now);
    }

    /// Notifies the observer of the changes since the last call. May throw `std::bad_alloc`.
    void notify(Observer& observer, Transport& transport, TimePoint now) {
        for (protocol::NodeIndex index = 0; index < transport.nodes(); ++index) {
            std::unique_lock lock{mutex_};
            const auto change = nodes_[index].take_change(now);
            if (!change) continue;
            protocol::Verdict cause = nodes_[index].cause();
            lock.unlock();
            cause.node = index;
            const bool missed = change == protocol::NodeHealth::Change::missed;
            std::string server = transport.address(index);
            const std::string words =
                missed ? protocol::words_of_one(cause, address_in(transport)) : std::string{};
            if (server.empty()) server = "number " + std::to_string(index + 1);
            tasks::notify(&observer, {.kind = missed ? Event::Kind::server_missed : Event::Kind::server_back,
                                      .error = missed ? make_error_code(cause.code) : std::error_code{},
                                      .detail = words,
                                      .server = server});
        }
    }

  private:
    std::mutex mutex_;
    std::array<protocol::NodeHealth, NodeSet::capacity> nodes_;  // guarded by mutex_
};

}  // namespace kunci::detail::tasks
