#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/engine/redis/client/node_client.hpp>
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/multiplexer.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/waker.hpp>
#include <kunci/engine/redis/server.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <list>
#include <optional>
#include <vector>

namespace kunci::detail::redis {

/// The asynchronous calls of one thread or event loop, with a `Multiplexer` for each client. A call that a node
/// of a cluster redirects moves from one to another. Not thread-safe.
class Multiplexers {
  public:
    /// What becomes of a multiplexer without calls.
    enum class Idle {
        kept,       ///< It takes part in each turn, so that an event loop keeps its sockets.
        forgotten,  ///< Its client may have been destroyed.
    };

    /// `waker` must outlive this.
    Multiplexers(Waker& waker, Idle idle) : waker_{waker}, idle_{idle} {}

    [[nodiscard]] auto begin() noexcept { return all_.begin(); }
    [[nodiscard]] auto end() noexcept { return all_.end(); }

    [[nodiscard]] bool has_calls() const noexcept {
        return std::ranges::any_of(all_, [](const Multiplexer& each) { return each.in_flight() != 0; });
    }

    /// `server` must outlive the call.
    void add(Server& server, const Command& command, Deadline deadline, std::uint64_t tag) {
        const Redirection hop = server.cluster ? server.cluster->first_hop_of(command) : Redirection{};
        NodeClient& client = server.cluster ? server.cluster->client_for(hop) : *server.client;
        const std::size_t before = all_.size();
        multiplexer_for(client).add(command, deadline, tag, hop);
        if (all_.size() != before)
            all_.remove_if([this](const Multiplexer& each) { return is_forgotten(each); });
    }

    /// Withdraws the unsent commands. If `tag` is set, withdraws only those that were submitted with it.
    void withdraw(std::optional<std::uint64_t> tag) {
        for (Multiplexer& each : all_) each.withdraw(tag);
    }

    [[nodiscard]] bool has_ended() const noexcept { return !ended_.empty(); }

    /// Returns the next of the calls that have been collected.
    [[nodiscard]] std::optional<Completion> next() {
        if (ended_.empty()) return std::nullopt;
        std::optional<Completion> first{ended_.front().take()};
        ended_.pop_front();
        return first;
    }

    /// Collects the calls that are settled, and does nothing else.
    void take_settled() {
        collect([](Multiplexer& each, Multiplexer::CallList& settled) { each.take_settled(settled); });
    }

    // ---- a turn: process, prepare the poll, sleep and receive; see `Multiplexer` -----------------------

    /// Arms the waker first, so that no notification is missed.
    void process(TimePoint now) {
        waker_.arm();
        collect([now](Multiplexer& each, Multiplexer::CallList& settled) { each.process(now, settled); });
    }

    [[nodiscard]] Deadline prepare_poll(std::vector<pollfd>& polls) {
        Deadline until = Deadline::max();
        for (Multiplexer& each : all_) {
            if (!is_forgotten(each)) until = std::min(until, each.prepare_poll(polls));
        }
        return until;
    }

    void receive(const std::vector<pollfd>& polls) {
        for (Multiplexer& each : all_) each.receive(polls);
    }

    void hand_over() noexcept {
        for (Multiplexer& each : all_) each.hand_over();
    }

  private:
    [[nodiscard]] bool is_forgotten(const Multiplexer& multiplexer) const noexcept {
        return idle_ == Idle::forgotten && multiplexer.in_flight() == 0;
    }

    /// Calls `settle(multiplexer, settled)` for each multiplexer, which appends its settled calls. Repeats that
    /// until no call has been redirected, so that all are sent before the owner sleeps.
    template <typename Settle>
    void collect(Settle settle) {
        for (bool again = true; again;) {
            again = false;
            for (Multiplexer& each : all_) {
                if (is_forgotten(each)) continue;
                Multiplexer::CallList settled;
                settle(each, settled);
                if (settled.remove_if([this](Multiplexer::Call& call) { return sends_on(call); }) != 0) {
                    if (each.in_flight() == 0) each.hand_over();
                    again = true;
                }
                ended_.splice(ended_.end(), settled);
            }
        }
    }

    [[nodiscard]] Multiplexer& multiplexer_for(NodeClient& client) {
        for (Multiplexer& each : all_) {
            if (&each.client() == &client) return each;
        }
        return all_.emplace_back(client, waker_);
    }

    [[nodiscard]] bool sends_on(Multiplexer::Call& call) noexcept {
        Cluster* cluster = call.redirection.through;
        if (cluster == nullptr || !call.outcome()) return false;
        try {
            const Limit limit = call.is_extended ? Limit{Deadline::min()} : call.limit();
            if (!cluster->goes_on(call.redirection, *call.outcome(), limit)) return false;
            multiplexer_for(cluster->client_for(call.redirection))
                .add(call.command(), limit.deadline(), call.tag(), call.redirection);
            return true;
        } catch (const std::exception&) {  // out of memory
            call.outcome().reset();
            return false;
        }
    }

    Waker& waker_;
    const Idle idle_;
    std::list<Multiplexer> all_;
    Multiplexer::CallList ended_;  // settled calls that next() has not returned yet
};

}  // namespace kunci::detail::redis
