#pragma once

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "server.hpp"
#include "support/queue_reaches.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "take_turns.hpp"
#include "times.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <future>
#include <ratio>
#include <stdexcept>
#include <thread>
#include <vector>

namespace kunci::benchmark {

/// Readers that wait for a writer, each on a thread. All clients reach the server through a relay with a delay.
class ReadersBehindWriter {
  public:
    /// The readers are spread over `clients` clients.
    ReadersBehindWriter(std::size_t readers, std::size_t clients, std::chrono::milliseconds delay)
        : readers_{readers} {
        while (clients_.size() < clients) clients_.emplace_back(HiredisConnection{relay_.url()}, patient);
        static_cast<void>(time_to_enter());  // connects, and loads the scripts
        relay_.delay(test::Relay::Way::both, delay / 2, delay / 2);
        auto bare = test::RawClient::tcp(relay_.port());
        TimesInMs pings;
        for (int i = 0; i < 5; ++i) pings.measure([&] { bare.command({"PING"}); });
        round_trip_ = Time{pings.p50()};
    }

    /// Returns the round trips from just before the writer's release until the last reader has the lock.
    [[nodiscard]] double round_trips_to_enter() { return time_to_enter() / round_trip_; }

  private:
    using Locks = DistributedLock<HiredisConnection>;
    using Time = std::chrono::duration<double, std::milli>;

    struct Entry {
        LockGuard guard;
        std::chrono::nanoseconds got;
    };

    [[nodiscard]] static Entry read(Locks& locks) {
        return {locks.lock("k", {.wait_timeout = std::chrono::minutes{2}, .shared = true}), monotonic_now()};
    }

    [[nodiscard]] Time time_to_enter() {
        LockGuard writing = writer_.lock("k", {.wait_timeout = std::chrono::minutes{1}});
        std::vector<std::future<Entry>> waiting;
        for (std::size_t i = 0; i < readers_; ++i)
            waiting.push_back(std::async(std::launch::async, read, std::ref(clients_[i % clients_.size()])));
        await_queue();
        const auto gave = monotonic_now();
        if (!writing.release()) throw std::runtime_error("the lock was not ours");
        std::vector<Entry> entries;
        for (auto& each : waiting) entries.push_back(each.get());
        const auto last = std::ranges::max_element(entries, {}, &Entry::got)->got;
        // One after the other, the releases would take a round trip each.
        std::vector<std::future<bool>> leaving;
        for (Entry& each : entries)
            leaving.push_back(std::async(std::launch::async, [&each] { return each.guard.release(); }));
        return last - gave;
    }

    /// A client has one place in the queue, for all its threads.
    void await_queue() const {
        if (!test::queue_reaches(server_, clients_.size(), std::chrono::minutes{1}))
            throw std::runtime_error("some readers do not queue");
        std::this_thread::sleep_for(2 * round_trip_);  // the last replies are on their way
    }

    const std::size_t readers_;
    const test::RedisServer server_;
    test::Relay relay_{server_.port()};
    Locks writer_{HiredisConnection{relay_.url()}, patient};
    std::deque<Locks> clients_;
    Time round_trip_{};
};

}  // namespace kunci::benchmark
