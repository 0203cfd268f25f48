#pragma once

#include <kunci/connection/connection.hpp>
#include <kunci/engine/tasks/transport/watched_nodes.hpp>
#include <kunci/engine/threads/background_releaser.hpp>

namespace kunci::detail::threads {

/// Passes the failovers that connections report to `nodes` and `releaser`, for as long as it lives. Each
/// process needs its own, because a forked child starts without listeners.
class FailoverWatch final : FailoverListener {
  public:
    FailoverWatch(tasks::WatchedNodes& nodes, BackgroundReleaser& releaser)
        : nodes_{nodes}, releaser_{releaser} {
        try {
            nodes_.unwatched().add_failover_listener(*this);
        } catch (...) {
            nodes_.unwatched().remove_failover_listener(*this);  // the first nodes may have it
            throw;
        }
    }
    FailoverWatch(const FailoverWatch&) = delete;
    FailoverWatch& operator=(const FailoverWatch&) = delete;
    ~FailoverWatch() { nodes_.unwatched().remove_failover_listener(*this); }

  private:
    void on_failover() noexcept override {
        nodes_.note_new_server();
        releaser_.note_failover();
    }

    tasks::WatchedNodes& nodes_;
    BackgroundReleaser& releaser_;
};

}  // namespace kunci::detail::threads
