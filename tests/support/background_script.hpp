#pragma once

#include <kunci/engine/protocol/release/owed_releases.hpp>

#include "support/lease_script.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <utility>
#include <vector>

namespace kunci::test {

/// Drives the releases of the background by hand, as `LeaseScript` drives a lease.
class BackgroundScript {
  public:
    using Requests = std::vector<protocol::Request>;
    using Reply = std::function<Outcome(const protocol::Request&)>;

    explicit BackgroundScript(std::size_t nodes = 1, Duration timeout = std::chrono::seconds{1})
        : owed{nodes, timeout} {}

    /// Takes over the lease of `script`, at its time.
    explicit BackgroundScript(const LeaseScript& script, protocol::HolderIs holder = protocol::HolderIs::gone)
        : now{script.now},
          owed{script.lease.terms().nodes,
               protocol::background_timeout(script.lease.terms().operation_timeout)} {
        add(script.lease, holder);
    }

    void add(protocol::Lease lease, protocol::HolderIs holder = protocol::HolderIs::gone) {
        owed.add(std::move(lease), holder, now);
    }

    /// All requests that may be sent now.
    Requests requests() {
        Requests all;
        while (auto next = owed.next_request(now)) all.push_back(*std::move(next));
        return all;
    }

    /// The nodes of those, in rising order.
    std::vector<protocol::NodeIndex> asked_nodes() {
        std::vector<protocol::NodeIndex> nodes;
        for (const protocol::Request& each : requests()) nodes.push_back(each.node);
        std::ranges::sort(nodes);
        return nodes;
    }

    protocol::OwedReleases::Progress answer(const protocol::Request& request, const Outcome& outcome) {
        return owed.on_outcome(request.node, request.id, outcome, now);
    }

    /// Sends and answers what is due now. Returns the number of requests.
    std::size_t run(const Reply& reply) {
        std::size_t count = 0;
        for (Requests sent = requests(); !sent.empty(); sent = requests()) {
            for (const protocol::Request& each : sent) answer(each, reply(each));
            count += sent.size();
        }
        return count;
    }

    /// The same until nothing is owed. Returns when each request was sent.
    std::vector<TimePoint> run_to_the_end(const Reply& reply) {
        std::vector<TimePoint> times;
        while (owed.has_work(now)) {
            now = std::max(now, owed.wake_at());
            times.insert(times.end(), run(reply), now);
        }
        return times;
    }

    static Reply always(const Outcome& outcome) {
        return [outcome](const protocol::Request&) { return outcome; };
    }

    TimePoint now{std::chrono::hours{1}};
    protocol::OwedReleases owed;
};

}  // namespace kunci::test
