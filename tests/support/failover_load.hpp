#pragma once

#include "locks_on_redis.hpp"
#include "sentinel_group.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

// Clients that work through a failover, and what they saw of it. The tests and the benchmark share them.

namespace kunci::test::failover {

using Instant = std::chrono::steady_clock::time_point;
using Span = std::chrono::nanoseconds;

inline constexpr Instant never = Instant::max();

/// No refresh is due during a run, so only the failover can tell a holder of a loss.
inline const LockOptions lasting{.ttl = std::chrono::minutes{10}, .wait_timeout = std::chrono::minutes{1}};

[[nodiscard]] inline Instant now() {
    return std::chrono::steady_clock::now();
}

[[nodiscard]] inline bool has(const RedisServer& server, const LockGuard& guard) {
    const LockToken token = guard.token();
    return server.command({"GET", token.key()}).text() == token.token();
}

/// The moment from which a client can know where its keys are now, and a way to look for a key there.
struct Change {
    Instant at;
    std::function<bool(const LockGuard&)> has;
};

/// A guard, with the times at which it was granted and told of its loss.
class Holding {
  public:
    explicit Holding(LockGuard guard) : guard_{std::move(guard)} {}

    [[nodiscard]] const LockGuard& guard() const { return guard_; }
    [[nodiscard]] Instant granted_at() const { return granted_at_; }
    [[nodiscard]] Instant told_at() const { return told_at_; }
    [[nodiscard]] bool is_told() const { return told_at() != never; }

  private:
    LockGuard guard_;
    const Instant granted_at_ = now();
    std::atomic<Instant> told_at_{never};
    std::stop_callback<std::function<void()>> on_loss_{guard_.stop_token(), [this] { told_at_ = now(); }};
};

/// A client that sends nothing of its own accord. It holds two locks, and the replicas lack one of them.
struct IdleHolder {
    IdleHolder(SentinelGroup& group, const std::string& url) : locks{client(url)} {
        group.forget_on_replicas("lock:missing");
    }

    Locks locks;
    const Holding kept{locks.lock("kept", lasting)};
    const Holding missing{locks.lock("missing", lasting)};
};

/// What the clients of a `Load` saw. Each time is the worst of all clients.
struct Seen {
    Span gap{};              ///< The longest time in which a client got no lock.
    Span resumed{};          ///< From the switch to a client's first lock on the new master.
    Span held_by_two{};      ///< The longest time in which two clients held the same lock.
    Span told{};             ///< From the switch to the last report of a loss.
    std::size_t lost = 0;    ///< Locks whose holders were told of a loss.
    std::size_t wrong = 0;   ///< Locks that are lost though the replicas had them, or missing though held.
    std::size_t errors = 0;  ///< Calls of `lock()` that failed.
};

/// Three clients with the default options. Each takes a new lock at every step, and keeps it. It also tries
/// the latest locks of its neighbour, which it gets only if the master lacks them.
class Load {
  public:
    /// Returns when each client has some locks, and both replicas of `master` have them, too.
    Load(const std::string& url, const RedisServer& master, std::chrono::milliseconds step)
        : Load{url, [&] { Replicas::await_sync(master, SentinelGroup::size - 1); }, step} {}

    /// The same for any servers. `await_sync` returns when the replicas have what their masters have now.
    Load(const std::string& url, const std::function<void()>& await_sync, std::chrono::milliseconds step)
        : step_{step} {
        for (std::size_t i = 0; i < size; ++i) clients_.emplace_back(url);
        for (std::size_t i = 0; i < size; ++i)
            threads_.emplace_back([this, i](const std::stop_token& stop) { work(i, stop); });
        await_more_locks();
        replicated_until_ = now();
        await_sync();
    }

    /// Lets each client take some more locks, and ends the work. The locks stay held.
    [[nodiscard]] Seen finish(const Switch& change) {
        return finish(Change{change.at, [&](const LockGuard& guard) { return has(change.master, guard); }});
    }
    [[nodiscard]] Seen finish(const Change& change) {
        await_more_locks();
        threads_.clear();
        Seen seen{.held_by_two = longest_overlap()};
        for (const Client& each : clients_) {
            seen.errors += each.errors;
            add_gaps(seen, each.own, change);
            for (const Holding& holding : each.own) add_fate(seen, holding, change);
            for (const Holding& holding : each.taken_over) add_fate(seen, holding, change);
        }
        return seen;
    }

  private:
    static constexpr std::size_t size = 3;

    struct Client {
        explicit Client(const std::string& url) : locks{client(url, {})} {}

        Locks locks;
        std::deque<Holding> own;
        std::deque<Holding> taken_over;
        std::size_t errors = 0;
        std::atomic<std::size_t> count{0};  ///< The size of `own`, for other threads.
    };

    [[nodiscard]] static std::string key(std::size_t index, std::size_t number) {
        return std::to_string(index) + ":" + std::to_string(number);
    }

    void work(std::size_t index, const std::stop_token& stop) {
        Client& self = clients_[index];
        LockOptions options = lasting;
        options.cancel = stop;
        for (std::error_code error; !stop.stop_requested(); let_pass(step_)) {
            if (auto guard = self.locks.lock(key(index, self.count), options, error)) {
                self.own.emplace_back(*std::move(guard));
                ++self.count;
                try_locks_of((index + 1) % size, self);
            } else if (!stop.stop_requested()) {
                ++self.errors;
            }
        }
    }

    void try_locks_of(std::size_t neighbour, Client& self) {
        const std::size_t count = clients_[neighbour].count;
        for (std::size_t back = 1; back <= std::min<std::size_t>(count, 3); ++back) {
            std::error_code error;
            if (auto guard = self.locks.try_lock(key(neighbour, count - back), {.ttl = lasting.ttl}, error))
                self.taken_over.emplace_back(*std::move(guard));
        }
    }

    void await_more_locks() const {
        for (const Client& each : clients_) {
            const std::size_t wanted = each.count + 10;
            test::support_detail::require_soon("each client gets locks",
                                               [&] { return each.count >= wanted; });
        }
    }

    [[nodiscard]] Span longest_overlap() const {
        std::map<std::string, const Holding*> first_holders;
        for (const Client& each : clients_) {
            for (const Holding& own : each.own) first_holders.emplace(own.guard().token().key(), &own);
        }
        Span longest{};
        for (const Client& each : clients_) {
            for (const Holding& second : each.taken_over) {
                const Holding& first = *first_holders.at(std::string{second.guard().token().key()});
                const Instant end = std::min({first.told_at(), second.told_at(), now()});
                longest = std::max(longest, end - second.granted_at());
            }
        }
        return longest;
    }

    void add_gaps(Seen& seen, const std::deque<Holding>& own, const Change& change) const {
        for (std::size_t i = 1; i < own.size(); ++i) {
            if (own[i].granted_at() > replicated_until_)
                seen.gap = std::max(seen.gap, own[i].granted_at() - own[i - 1].granted_at());
        }
        const auto first = std::ranges::find_if(own, [&](const Holding& each) {
            return each.granted_at() > change.at && change.has(each.guard());
        });
        seen.resumed = std::max(seen.resumed, (first != own.end() ? first->granted_at() : never) - change.at);
    }

    void add_fate(Seen& seen, const Holding& holding, const Change& change) const {
        if (holding.guard().held() && change.has(holding.guard())) return;
        // After one lock that was never reported, the others are not waited for.
        if (seen.wrong == 0) poll_until([&] { return holding.is_told(); }, std::chrono::seconds{2} + slack);
        if (!holding.is_told() || holding.granted_at() < replicated_until_) ++seen.wrong;
        if (!holding.is_told()) return;
        ++seen.lost;
        seen.told = std::max(seen.told, holding.told_at() - change.at);
    }

    const std::chrono::milliseconds step_;
    Instant replicated_until_;
    std::deque<Client> clients_;
    std::vector<std::jthread> threads_;  // declared last: they use the other members
};

/// Three clients that take turns on one lock through the server's queue, and hold it for one step each.
class Contest {
  public:
    /// Returns when the lock has changed hands some times.
    Contest(const std::string& url, std::chrono::milliseconds step, std::chrono::milliseconds ttl) {
        for (int i = 0; i < 3; ++i) {
            threads_.emplace_back([this, url, step, ttl](const std::stop_token& stop) {
                Locks locks = client(url, {});
                const LockOptions options{.ttl = ttl, .wait_timeout = lasting.wait_timeout, .cancel = stop};
                for (std::error_code error; !stop.stop_requested();) {
                    if (const auto guard = locks.lock("busy", options, error)) take_turn(step);
                }
            });
        }
        await_more_turns();
        longest_gap_ = Span{};
    }

    /// Lets the lock change hands some more times, and returns the longest time between two turns.
    [[nodiscard]] Span finish() {
        await_more_turns();
        threads_.clear();
        return longest_gap_;
    }

  private:
    void take_turn(std::chrono::milliseconds step) {
        const Instant begun = now();
        note_longest(longest_gap_, begun - last_turn_.exchange(begun));
        ++turns_;
        let_pass(step);
    }

    void await_more_turns() const {
        const std::size_t wanted = turns_ + 20;
        test::support_detail::require_soon("the lock changes hands", [&] { return turns_ >= wanted; });
    }

    std::atomic<std::size_t> turns_{0};
    std::atomic<Instant> last_turn_{now()};
    std::atomic<Span> longest_gap_{};
    std::vector<std::jthread> threads_;  // declared last: they use the other members
};

}  // namespace kunci::test::failover
