#pragma once

#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iterator>
#include <stop_token>
#include <thread>
#include <vector>

namespace kunci::campaign {

/// How the servers' wall clock ran relative to the holders' clock. A time daemon may step the wall clock or
/// change its rate at any time. All instants are in nanoseconds.
class ClockRecord {
  public:
    /// The wall clock is ahead by `ahead`, always.
    explicit ClockRecord(std::int64_t ahead = 0) : looks_{{0, ahead}} {}

    void note(std::int64_t instant, std::int64_t wall) { looks_.push_back({instant, wall}); }

    [[nodiscard]] std::int64_t to_wall(std::int64_t instant) const {
        const Look& last = last_before(instant, &Look::instant);
        return last.wall + (instant - last.instant);
    }
    [[nodiscard]] std::int64_t from_wall(std::int64_t wall) const {
        const Look& last = last_before(wall, &Look::wall);
        return last.instant + (wall - last.wall);
    }

  private:
    /// The same moment by both clocks.
    struct Look {
        std::int64_t instant;
        std::int64_t wall;
    };

    [[nodiscard]] const Look& last_before(std::int64_t when, std::int64_t Look::* clock) const {
        const auto after = std::ranges::upper_bound(looks_, when, {}, clock);
        return after == looks_.begin() ? looks_.front() : *std::prev(after);
    }

    std::vector<Look> looks_;  // in the order in which they were taken
};

/// Keeps a record of this machine's clocks, from now on.
class ClockWatch {
  public:
    /// Ends it. REQUIRES: it was not called before.
    [[nodiscard]] ClockRecord end() {
        thread_.request_stop();
        thread_.join();
        return record_;
    }

  private:
    [[nodiscard]] static std::int64_t now() { return SteadyClock::now().time_since_epoch().count(); }
    [[nodiscard]] static std::int64_t wall() {
        return std::chrono::nanoseconds{std::chrono::system_clock::now().time_since_epoch()}.count();
    }

    void run(const std::stop_token& stop) {
        while (!stop.stop_requested()) {
            ::poll(nullptr, 0, 10);
            record_.note(now(), wall());
        }
    }

    ClockRecord record_{wall() - now()};
    std::jthread thread_{
        [this](const std::stop_token& stop) { run(stop); }};  // the only one to use the record
};

}  // namespace kunci::campaign
