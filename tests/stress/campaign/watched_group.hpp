#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/time.hpp>

#include "history.hpp"
#include "server_record.hpp"
#include "support/raw_client.hpp"
#include "support/sentinel_group.hpp"

#include <poll.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// A master with replicas and sentinels, and a record of its failovers. The record does not depend on the
/// library. It also has the failovers that nobody asked for, as on a machine that stands still.
class WatchedGroup {
  public:
    /// `acknowledged_by`: how many replicas a master needs to grant a lock.
    explicit WatchedGroup(int acknowledged_by)
        : acknowledged_by_{static_cast<std::size_t>(acknowledged_by)}, group_{recording_replica()} {
        // One thread for each, because a sentinel may hang.
        for (std::size_t i = 0; i < test::SentinelGroup::size; ++i) {
            watchers_.emplace_back([this, i](const std::stop_token& stop) { watch(i, stop); });
        }
    }

    [[nodiscard]] test::SentinelGroup& group() { return group_; }

    /// The number of the server that is the master by the newest word of any sentinel.
    [[nodiscard]] std::size_t master() const {
        const std::lock_guard lock{mutex_};
        return static_cast<std::size_t>(master_);
    }

    /// Call it right before a fault that leads to a failover.
    void expect_failover() {
        const std::lock_guard lock{mutex_};
        expected_since_ = now();
    }

    /// Ends the watch and the servers, and adds their records to `history`.
    void end(History& history) {
        watchers_.clear();
        history.failovers = failovers_;
        for (std::size_t i = 0; i < test::SentinelGroup::size; ++i) {
            group_.server(i).kill();
            history.server.add(read_replica_record(group_.server(i).directory()), static_cast<int>(i));
        }
    }

  private:
    [[nodiscard]] static std::int64_t now() { return SteadyClock::now().time_since_epoch().count(); }

    void watch(std::size_t sentinel, const std::stop_token& stop) {
        std::optional<test::RawClient> client;
        while (!stop.stop_requested()) {
            try {
                if (!client) client = group_.sentinel(sentinel).control();
                ask(*client);
            } catch (const std::runtime_error&) {
                client.reset();  // the sentinel is dead, or hangs
            }
            ::poll(nullptr, 0, 10);
        }
    }

    // The epoch comes first, so that a new epoch is never paired with an old address.
    void ask(test::RawClient& sentinel) {
        const Reply state = sentinel.command({"SENTINEL", "MASTER", test::SentinelGroup::name});
        const auto label = std::ranges::find(state.elements(), "config-epoch", &Reply::text);
        const Reply address =
            sentinel.command({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", test::SentinelGroup::name});
        if (label == state.elements().end() || address.elements().size() != 2) return;
        for (std::size_t i = 0; i < test::SentinelGroup::size; ++i) {
            if (std::to_string(group_.server(i).port()) != address.elements()[1].text()) continue;
            const auto failover = note(std::stoull(label[1].text()), static_cast<int>(i));
            if (failover && acknowledged_by_ > 0) await_replicas(*failover, group_.server(i));
        }
    }

    /// Returns the number of the failover, if this is the first word of one.
    [[nodiscard]] std::optional<std::size_t> note(std::uint64_t epoch, int master) {
        const std::lock_guard lock{mutex_};
        if (epoch <= epoch_) return std::nullopt;
        epoch_ = epoch;
        if (master == master_) return std::nullopt;
        const std::int64_t switched = now();
        // One that nobody asked for may have begun at any time since the last one.
        const std::int64_t begun =
            std::max(expected_since_, failovers_.empty() ? 0 : failovers_.back().usable);
        failovers_.push_back({std::exchange(master_, master), master, begun, switched, switched});
        return failovers_.size() - 1;
    }

    void await_replicas(std::size_t failover, const test::RedisServer& master) {
        test::Replicas::await_sync(master, acknowledged_by_);
        const std::lock_guard lock{mutex_};
        failovers_[failover].usable = now();
    }

    const std::size_t acknowledged_by_;
    test::SentinelGroup group_;
    mutable std::mutex mutex_;
    int master_ = 0;  // guarded by mutex_, as are the next three
    std::uint64_t epoch_ = 0;
    std::int64_t expected_since_ = 0;
    std::vector<Failover> failovers_;
    std::vector<std::jthread> watchers_;  // declared last: they use all other members
};

}  // namespace kunci::campaign
