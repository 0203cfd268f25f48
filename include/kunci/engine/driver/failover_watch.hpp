#pragma once

#include <kunci/connection/connection.hpp>
#include <kunci/engine/common/watched_nodes.hpp>

namespace kunci::driver {

/// Passes the failovers that connections report to `nodes`, for as long as it lives. Each process needs its
/// own, because a forked child starts without listeners.
class FailoverWatch final : FailoverListener {
  public:
    explicit FailoverWatch(common::WatchedNodes& nodes) : nodes_{nodes} {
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
    void on_failover() noexcept override { nodes_.note_new_server(); }

    common::WatchedNodes& nodes_;
};

}  // namespace kunci::driver
