#pragma once

#include <kunci/kunci.hpp>

#include "crowd.hpp"
#include "server.hpp"
#include "support/redis_server.hpp"
#include "take_turns.hpp"
#include "turns.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <thread>

namespace kunci::benchmark {

/// Six clients that share the lock "k" on a server of their own. Each asks again right after its release.
class Sharers {
  public:
    static constexpr std::size_t clients = 6;

    struct Terms {
        std::optional<std::int64_t> limit;
        std::chrono::milliseconds hold;  ///< On average.
        std::chrono::milliseconds wait;
    };

    struct Result {
        double turns_a_second = 0;
        std::chrono::nanoseconds longest_wait{};  ///< Also of the waits that ran out.
    };

    explicit Sharers(const Terms& terms) : terms_{terms} {}

    [[nodiscard]] const test::RedisServer& server() const { return server_; }

    /// Returns the figures up to this call. Call it once.
    Result end() {
        std::unique_lock lock{mutex_};
        const Result result{a_second(turns_, monotonic_now() - begin_), longest_wait_};
        lock.unlock();
        crowd_.end();
        return result;
    }

  private:
    void take_turn(LockOperations& locks, std::size_t number, LockOptions how) {
        how.wait_timeout = terms_.wait;
        how.shared = true;
        how.limit = terms_.limit;
        const auto asked = monotonic_now();
        const auto guard = locks.try_lock("k", how);
        note(monotonic_now() - asked, guard.has_value());
        // From 0.8 to 1.2 times the hold. With equal holds, all would leave together and never overlap.
        if (guard)
            std::this_thread::sleep_for(terms_.hold *
                                        (0.8 + 0.4 * static_cast<double>(number) / (clients - 1)));
    }

    void note(std::chrono::nanoseconds wait, bool has_turn) {
        const std::lock_guard lock{mutex_};
        longest_wait_ = std::max(longest_wait_, wait);
        if (has_turn) ++turns_;
    }

    const Terms terms_;
    const test::RedisServer server_;
    const std::chrono::nanoseconds begin_ = monotonic_now();
    std::mutex mutex_;
    std::size_t turns_ = 0;                        // guarded by mutex_
    std::chrono::nanoseconds longest_wait_{};      // guarded by mutex_
    Crowd crowd_{clients, server_.url(), patient,  // last: its threads use the others
                 [this](LockOperations& locks, std::size_t number, const LockOptions& how) {
                     take_turn(locks, number, how);
                 }};
};

}  // namespace kunci::benchmark
