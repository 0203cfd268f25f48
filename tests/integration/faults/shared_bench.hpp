#pragma once

#include "hand_off_bench.hpp"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

// What the tests of readers, semaphores and `lock_delay` share. Their lock is "k".

namespace kunci::test::hand_off {

using AnyClient = std::shared_ptr<LockOperations>;

/// For a try, or a holder that meets no other. No refresh is due during a test.
inline const LockOptions at_once{.ttl = 5min};
/// For a wait that must succeed.
inline const LockOptions patient{.ttl = 5min, .wait_timeout = 3 * in_the_end};

[[nodiscard]] inline LockOptions reading(LockOptions options = at_once) {
    options.shared = true;
    return options;
}
[[nodiscard]] inline LockOptions one_of(std::int64_t limit, LockOptions options = at_once) {
    options.limit = limit;
    return options;
}

/// The members of the group that have an end, the earliest first.
[[nodiscard]] inline Names members_on(const RedisServer& server) {
    return texts_of(server.command({"ZRANGEBYSCORE", "lock:k", "1", "+inf"}));
}
[[nodiscard]] inline std::chrono::milliseconds ttl_on(const RedisServer& server) {
    return std::chrono::milliseconds{server.command({"PTTL", "lock:k"}).integer()};
}

/// Whether `ask` succeeds, if it is called every 50 ms.
[[nodiscard]] bool succeeds_by_polling(const auto& ask) {
    for (const Deadline end = within(3 * in_the_end); SteadyClock::now() < end; let_pass(50ms)) {
        if (ask()) return true;
    }
    return false;
}

/// Whether `ask` is refused. In a stall, a short wait may end without an answer.
[[nodiscard]] ::testing::AssertionResult is_refused(const auto& ask) {
    try {
        const auto granted = ask();
        return granted ? ::testing::AssertionFailure() << "it is granted" : ::testing::AssertionSuccess();
    } catch (const ConnectionError& error) {
        return ::testing::AssertionFailure() << repeat_if_stalled(100ms) << error.what();
    }
}

/// Whether the guard is refreshed once more.
[[nodiscard]] inline bool is_refreshed(const LockGuard& guard) {
    const TimePoint before = guard.valid_until();
    return poll_until([&] { return guard.valid_until() > before; }, in_the_end);
}

/// Takes the lock, and neither refreshes nor releases it. Returns the earliest end of its key.
inline TimePoint die_holding(LockOperations& locks, LockOptions options) {
    options.wait_timeout = in_the_end;
    const TimePoint before = SteadyClock::now();
    static_cast<void>(locks.acquire("k", options));
    return before + options.ttl.value() + options.lock_delay.value() - 2ms;  // the server rounds
}

/// Threads that take the lock again and again. Each stays for 20 ms, and then for up to 100 ms more until another one
/// has come in. So holders that share the lock never leave it free of their own accord.
class Regulars {
  public:
    Regulars() = default;
    Regulars(const Regulars&) = delete;
    Regulars& operator=(const Regulars&) = delete;
    ~Regulars() { stop_.request_stop(); }

    void add(AnyClient locks, LockOptions options) {
        options.cancel = stop_.get_token();
        threads_.emplace_back([this, own = std::move(locks), given = std::move(options)] {
            for (std::error_code error; !stop_.stop_requested();) {
                if (const auto guard = own->lock("k", given, error)) stay();
            }
        });
    }

    [[nodiscard]] bool take_more_turns() const {
        const int wanted = turns_ + 5;
        return poll_until([&] { return turns_ >= wanted; }, 3 * in_the_end);
    }
    /// How many of them hold the lock now, and the most that have held it at once.
    [[nodiscard]] int inside() const { return inside_; }
    [[nodiscard]] int most_inside() const { return most_inside_; }

  private:
    void stay() {
        const int turn = ++turns_;
        const int count = ++inside_;
        for (int most = most_inside_; count > most && !most_inside_.compare_exchange_weak(most, count);) {
        }
        let_pass(20ms);
        poll_until([&] { return turns_ > turn; }, 100ms, 5ms);
        --inside_;
    }

    std::atomic<int> turns_{0};
    std::atomic<int> inside_{0};
    std::atomic<int> most_inside_{0};
    std::stop_source stop_;
    std::vector<std::jthread> threads_;  // last: they use the others
};

}  // namespace kunci::test::hand_off
