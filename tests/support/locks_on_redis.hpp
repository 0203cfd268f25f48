#pragma once

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "child_process.hpp"
#include "redis_server.hpp"
#include "relay.hpp"
#include "slack.hpp"

#include <poll.h>

#include <atomic>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::test {

using Locks = DistributedLock<HiredisConnection>;

/// For a test that says nothing of time limits: on a busy machine even a healthy server may not answer within a second.
inline const ClientOptions unhurried{.operation_timeout = std::chrono::seconds{10}};

inline Locks client(const std::string& url, ClientOptions options = unhurried) {
    return Locks{HiredisConnection{url}, std::move(options)};
}
inline Locks client(const RedisServer& server, ClientOptions options = unhurried) {
    return client(server.url(), std::move(options));
}
inline Locks client(const Relay& relay, ClientOptions options = unhurried) {
    return client(relay.url(), std::move(options));
}

/// Connects, and lets the server learn the script of a release: before a trouble that is to meet a client at work.
/// However short its limits are, this has time.
inline void warm_up(Locks& locks) {
    auto token = locks.acquire("warm-up", {.wait_timeout = std::chrono::seconds{10}});
    std::error_code error;
    poll_until(
        [&] {
            static_cast<void>(locks.release(token, error));
            return !error;
        },
        std::chrono::seconds{10});
}

/// A lock that all servers have. `is_everywhere(key)`: whether they do.
///
/// An acquire ends with its quorum, and drops the commands that it has not sent by then. So it may miss a server that is
/// not connected yet, or to which another thread is writing. A minority in trouble can end such a lock.
inline LockToken acquire_everywhere(Redlock<HiredisConnection>& locks, std::string_view name,
                                    LockOptions options, const auto& is_everywhere) {
    options.wait_timeout = std::chrono::seconds{10};
    std::optional<LockToken> token;
    const auto reaches_all = [&] {
        if (token) static_cast<void>(locks.release(*token));
        token = locks.acquire(name, options);
        return poll_until([&] { return is_everywhere(token->key()); }, std::chrono::milliseconds{200});
    };
    if (!poll_until(reaches_all, std::chrono::seconds{10})) {
        throw std::runtime_error("no connection to some server");
    }
    return *token;
}

/// `warm_up` for a lock on several servers.
inline void warm_up(Redlock<HiredisConnection>& locks, const auto& is_everywhere) {
    static_cast<void>(locks.release(acquire_everywhere(locks, "warm-up", {}, is_everywhere)));
}

/// The deadline of a call that has so much time.
inline Deadline within(Duration time) {
    return SteadyClock::now() + time;
}

std::chrono::nanoseconds time_of(const auto& action) {
    const auto start = std::chrono::steady_clock::now();
    action();
    return std::chrono::steady_clock::now() - start;
}

/// Several threads may note what they took at once.
inline void note_longest(std::atomic<std::chrono::nanoseconds>& longest, std::chrono::nanoseconds took) {
    for (auto before = longest.load(); took > before && !longest.compare_exchange_weak(before, took);) {
    }
}

/// For what a time is the subject: an outage that lasts so long, a body that takes so long.
inline void let_pass(std::chrono::milliseconds time) {
    const auto end = std::chrono::steady_clock::now() + time;
    for (auto left = time; left.count() > 0;) {
        ::poll(nullptr, 0, static_cast<int>(left.count()));
        left = std::chrono::ceil<std::chrono::milliseconds>(end - std::chrono::steady_clock::now());
    }
}

/// Whether the key is gone in time.
inline bool gone(const RedisServer& server, std::string_view key, const Patience& longest_wait) {
    return poll_until([&] { return server.command({"EXISTS", key}).integer() == 0; }, longest_wait);
}

}  // namespace kunci::test
