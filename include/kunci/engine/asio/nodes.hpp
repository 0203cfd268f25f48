#pragma once

#include <kunci/detail/async_engine.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace kunci::asio_detail {

/// A lock client as its nodes see it.
class Host {
  public:
    Host() = default;
    Host(const Host&) = delete;
    Host& operator=(const Host&) = delete;

    /// Runs the client. Call it on the client's executor after something has arrived. `lock` holds `mutex`.
    virtual void take_turn(std::unique_lock<std::mutex> lock) = 0;

    /// Guards the client, its nodes and its engine. No handler or observer runs with it.
    std::mutex mutex;

  protected:
    ~Host() = default;
};

/// The nodes of a client in an Asio loop. Guarded by the host's mutex.
class Nodes : public detail::AsyncNodes {
  public:
    /// Whether commands may be sent from any thread, and not only from the client's executor.
    [[nodiscard]] virtual bool sends_anywhere() const = 0;

    /// Reads and writes what needs no waiting. `is_timed`: also does what is due by the clock. Returns false if
    /// nothing has arrived.
    [[nodiscard]] virtual bool poll(bool is_timed) = 0;
    /// Makes the event loop give `host` a turn when something arrives. Returns when to poll at the latest.
    [[nodiscard]] virtual Deadline await() = 0;
    /// Stops waiting, so that the event loop may end.
    virtual void rest() = 0;
    /// Drops all objects of the event loop, which is being destroyed.
    virtual void shut_down() noexcept = 0;

    [[nodiscard]] bool has_commands() const { return in_flight_ != 0; }

    std::weak_ptr<Host> host;

  protected:
    std::size_t in_flight_ = 0;  // commands whose outcome the engine has not taken
};

/// What both kinds of connection have in common.
template <typename C>
class NodesOf : public Nodes {
  public:
    std::size_t size() const final { return size_; }

    std::string address([[maybe_unused]] std::size_t node) final {
        if (connections_.empty()) return {};
        if constexpr (requires(C & c) { std::string{c.address()}; })
            return std::string{connections_[node].address()};
        return {};
    }
    void reconnect([[maybe_unused]] std::size_t node) final {
        if (connections_.empty()) return;
        if constexpr (requires(C & c) { c.reconnect(); }) connections_[node].reconnect();
    }

  protected:
    explicit NodesOf(std::vector<C> connections) : connections_(std::move(connections)) {}

    std::vector<C> connections_;  // may be empty after the shutdown
    const std::size_t size_ = connections_.size();
};

}  // namespace kunci::asio_detail
