#pragma once

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "child_process.hpp"
#include "redis_server.hpp"
#include "relay.hpp"
#include "slack.hpp"

#include <poll.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <functional>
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

inline bool has_key_of(const RedisServer& server, const LockToken& token) {
    return server.command({"EXISTS", token.key()}).integer() == 1;
}

/// Whether each server has the key now. Await this after a Redlock has granted a guard, which claims the
/// servers that its acquire has missed. A token claims none: see `acquire_everywhere`.
template <typename Servers>
bool all_have_key(const Servers& servers, std::string_view key) {
    return std::ranges::all_of(
        servers, [key](const RedisServer& each) { return each.command({"EXISTS", key}).integer() == 1; });
}

/// Releases a lock, and waits until no server has its key: a release ends with its quorum. `locks` is any client with
/// the blocking calls. `server_of` gives the `RedisServer` of an element of `servers`.
template <typename Client, typename Servers, typename Projection = std::identity>
void release_everywhere(Client& locks, LockToken token, const Servers& servers, Projection server_of = {}) {
    const Bound patience = std::chrono::seconds{10} + slack;
    const auto has_it = [&](const RedisServer& each) { return has_key_of(each, token); };
    std::error_code error;
    poll_until([&] { return locks.release(token, error) || !error; }, patience);
    if (!poll_until([&] { return std::ranges::none_of(servers, has_it, server_of); }, patience))
        throw std::runtime_error("a server keeps " + std::string{token.key()});
}

/// A lock that all servers have. `locks` and `server_of` are as for `release_everywhere`.
///
/// An acquire ends with its quorum, and drops the commands that it has not sent by then. So it may miss a server that is
/// not connected yet, or to which another thread is writing. A minority in trouble can end such a lock.
template <typename Client, typename Servers, typename Projection = std::identity>
LockToken acquire_everywhere(Client& locks, std::string_view name, LockOptions options,
                             const Servers& servers, Projection server_of = {}) {
    const Bound patience = std::chrono::seconds{10} + slack;
    options.wait_timeout = std::chrono::seconds{10};
    std::optional<LockToken> token;
    const auto has_it = [&](const RedisServer& each) { return has_key_of(each, *token); };
    const auto reaches_all = [&] {
        // A key that is still there would pass for that of the next try.
        if (token) release_everywhere(locks, *token, servers, server_of);
        token = locks.acquire(name, options);
        return poll_until([&] { return std::ranges::all_of(servers, has_it, server_of); },
                          std::chrono::milliseconds{200});
    };
    if (!poll_until(reaches_all, patience)) throw std::runtime_error("no connection to some server");
    return *token;
}

/// `warm_up` for a lock on several servers. It leaves no key, which would pass for that of the next client.
template <typename Servers, typename Projection = std::identity>
void warm_up(Redlock<HiredisConnection>& locks, const Servers& servers, Projection server_of = {}) {
    const LockToken token = acquire_everywhere(locks, "warm-up", {}, servers, server_of);
    release_everywhere(locks, token, servers, server_of);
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

/// The same, but the longest stall meanwhile does not count.
inline void let_pass(Bound time) {
    const TimePoint begun = SteadyClock::now();
    while (!Patience{time}.is_over(begun)) let_pass(std::chrono::milliseconds{1});
}

/// Whether the key is gone in time.
inline bool gone(const RedisServer& server, std::string_view key, const Patience& longest_wait) {
    return poll_until([&] { return server.command({"EXISTS", key}).integer() == 0; }, longest_wait);
}

}  // namespace kunci::test
