#pragma once

#include "cluster.hpp"
#include "failover_load.hpp"
#include "locks_on_redis.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

// Clients that work while a cluster changes, and what they saw of it. The tests and the benchmark share them.

namespace kunci::test::failover {

/// REQUIRES: the slot of the lock is not open.
[[nodiscard]] inline bool has(const Cluster& cluster, const LockGuard& guard) {
    return has(cluster.master_of(guard.token().key()), guard);
}

/// Call it as soon as the nodes agree on a change.
[[nodiscard]] inline Change changed(const Cluster& cluster) {
    return {now(), [&cluster](const LockGuard& guard) { return has(cluster, guard); }};
}

[[nodiscard]] inline Load load_on(const Cluster& cluster, std::chrono::milliseconds step) {
    return Load{cluster.url(), [&] { cluster.await_sync(); }, step};
}

/// A client that sends nothing of its own accord. It holds two locks on `master`, whose replica lacks one.
/// It must be the first client there: the replica loses all other keys, too.
struct IdleClusterHolder {
    IdleClusterHolder(const Cluster& cluster, const ClusterNode& master)
        : locks{client(cluster.url())},
          missing{locks.lock(cluster.name_on(master, "missing"), lasting)},
          kept{lock_after_loss(cluster, master)} {
        cluster.await_sync(master);
    }

    Locks locks;
    const Holding missing;
    const Holding kept;

  private:
    [[nodiscard]] LockGuard lock_after_loss(const Cluster& cluster, const ClusterNode& master) {
        cluster.empty_replica_of(master);
        return locks.lock(cluster.name_on(master, "kept"), lasting);
    }
};

/// Clients that take turns on one lock, and check each turn. Unlike a `Contest`, they expect no trouble.
class Turns {
  public:
    struct Result {
        Span gap{};                      ///< The longest time between two turns.
        FencingToken last_token;         ///< Empty without fencing.
        std::vector<std::string> wrong;  ///< Failed calls, second holders, and tokens that did not rise.
    };

    /// Returns when the lock has been taken some times. Each client holds it for `step`.
    Turns(const std::string& url, std::string name, bool fencing, std::chrono::milliseconds step,
          int clients = 3)
        : name_{std::move(name)}, fencing_{fencing}, step_{step} {
        for (int i = 0; i < clients; ++i)
            threads_.emplace_back([this, url](const std::stop_token& stop) { work(url, stop); });
        await_more();
        const std::scoped_lock lock{mutex_};
        result_.gap = {};
    }

    void await_more() const {
        const std::size_t wanted = count_ + 10;
        test::support_detail::require_soon("turns on " + name_, [&] { return count_ >= wanted; });
    }

    /// Lets the lock be taken some more times, and ends the work.
    [[nodiscard]] Result finish() {
        await_more();
        threads_.clear();
        return result_;
    }

  private:
    void work(const std::string& url, const std::stop_token& stop) {
        Locks locks = client(url);
        const LockOptions options{
            .ttl = lasting.ttl, .wait_timeout = lasting.wait_timeout, .fencing = fencing_, .cancel = stop};
        while (!stop.stop_requested()) {
            try {
                LockGuard guard = locks.lock(name_, options);
                take_turn(guard.fencing_token());
                if (!guard.release()) note_wrong("the lock was not ours at the release");
            } catch (const Error& error) {
                if (error.code() != Errc::cancelled) note_wrong(error.what());
            }
        }
    }

    void take_turn(FencingToken token) {
        if (++holders_ > 1) note_wrong("two holders");
        note_turn(token);
        let_pass(step_);
        --holders_;
    }

    void note_turn(FencingToken token) {
        const std::scoped_lock lock{mutex_};
        const Instant begun = now();
        result_.gap = std::max(result_.gap, begun - std::exchange(last_turn_, begun));
        if (fencing_ && token <= std::exchange(result_.last_token, token))
            result_.wrong.emplace_back("a fencing token did not rise");
        ++count_;
    }

    void note_wrong(std::string what) {
        const std::scoped_lock lock{mutex_};
        result_.wrong.push_back(std::move(what));
    }

    const std::string name_;
    const bool fencing_;
    const std::chrono::milliseconds step_;
    std::atomic<int> holders_{0};
    std::atomic<std::size_t> count_{0};
    std::mutex mutex_;  // guards the next two
    Instant last_turn_ = now();
    Result result_;
    std::vector<std::jthread> threads_;  // declared last: they use the other members
};

}  // namespace kunci::test::failover
