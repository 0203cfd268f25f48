#pragma once

#include <kunci/distributed_lock.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/redlock.hpp>
#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/simulated_clock.hpp>
#include <kunci/testing/simulation/simulated_connection.hpp>
#include <kunci/testing/simulation/simulated_loop.hpp>
#include <kunci/testing/simulation/threads.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::testing {

/// A client machine in a simulated world. It has its own clock, connections and threads. Its threads run
/// unless the client is paused.
class SimulatedClient {
  public:
    /// Used by `Simulation`. Tests get a client from `Simulation::client`.
    SimulatedClient(std::uint32_t number, detail::Timeline& timeline, detail::Threads& threads,
                    detail::Rate rate, Duration ahead)
        : machine_{.number = number},
          timeline_{timeline},
          threads_{threads},
          clock_{timeline, threads, rate, ahead} {}

    /// Returns the lock client, which uses all servers. Call this only from a simulated thread,
    /// while the simulation runs. Throws `std::logic_error` on any other thread.
    [[nodiscard]] LockOperations& locks() {
        static_cast<void>(threads_.calling_task());
        if (looping_) return *looping_;
        if (one_) return *one_;
        return many_.value();
    }
    /// Returns the client's clock, which may drift from the true time.
    [[nodiscard]] const detail::SimulatedClock& clock() const { return clock_; }
    /// Returns the most releases that its background has owed at one time. Each of them takes memory.
    [[nodiscard]] std::size_t most_owed_releases() const { return machine_.most_owed_releases; }

    /// Starts a simulated thread on this client. May be called from inside or outside the simulation.
    void start(std::function<void()> body) { threads_.start_user(machine_, std::move(body)); }

    /// Blocks the calling simulated thread for `span`, measured on this client's clock.
    void sleep(TimeSpan span) {
        Wakeup nobody;
        const TimePoint until = saturating_add(clock_.now(), span);
        do clock_.sleep_until(nobody, until);
        while (clock_.now() < until);
    }

    /// Pauses all threads of this client for `span`. Blocks the calling thread if it is one of them.
    void pause(TimeSpan span) {
        machine_.paused_until = std::max(machine_.paused_until, timeline_.after(span));
        const auto* calling = threads_.running_task();
        if (calling == nullptr || &calling->machine != &machine_) return;
        while (timeline_.now() < machine_.paused_until) threads_.sleep_until(machine_.paused_until);
    }

  private:
    friend class Simulation;

    void connect(detail::Network& network, const std::vector<detail::Network::Link*>& links,
                 ClientOptions options, bool event_loop) {
        // A seed means the same world on every host.
        if (options.label == kunci::detail::host_and_process) options.label.clear();
        std::vector<SimulatedConnection> connections;
        for (detail::Network::Link* link : links) connections.emplace_back(network, *link, threads_, clock_);
        if (event_loop) {
            looping_.emplace(connections, clock_, options);
        } else if (connections.size() == 1) {
            one_.emplace(connections.front(), clock_, options);
        } else {
            many_.emplace(std::move(connections), clock_, options);
        }
    }
    void disconnect() {
        one_.reset();
        many_.reset();
        looping_.reset();
    }

    detail::Threads::Machine machine_;
    detail::Timeline& timeline_;
    detail::Threads& threads_;
    detail::SimulatedClock clock_;
    std::optional<DistributedLock<SimulatedConnection>> one_;
    std::optional<Redlock<SimulatedConnection>> many_;
    std::optional<detail::LoopLocks> looping_;
};

}  // namespace kunci::testing
