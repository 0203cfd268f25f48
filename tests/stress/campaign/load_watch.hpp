#pragma once

#include <kunci/time.hpp>

#include "history.hpp"

#include <poll.h>

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// Notes when the machine is slow, because more threads want to run than it has processors. `StallMeter` misses
/// that: its threads mostly sleep, so the scheduler prefers them.
class LoadWatch {
  public:
    /// Call it once.
    [[nodiscard]] std::vector<Overload> end() {
        thread_ = {};
        return std::move(overloads_);
    }

  private:
    void watch(const std::stop_token& stop) {
        const double processors = std::max(1U, std::thread::hardware_concurrency());
        for (std::int64_t from = now(); !stop.stop_requested();) {
            ::poll(nullptr, 0, 10);
            const Overload sample{from, now(), other_runnable_threads() / processors};
            if (sample.slowdown > 1) overloads_.push_back(sample);
            from = sample.to;
        }
    }

    [[nodiscard]] static int other_runnable_threads() {
        double average = 0;
        int runnable = 1;
        std::ifstream{"/proc/loadavg"} >> average >> average >> average >> runnable;
        return runnable - 1;
    }

    [[nodiscard]] static std::int64_t now() { return SteadyClock::now().time_since_epoch().count(); }

    std::vector<Overload> overloads_;
    std::jthread thread_{[this](const std::stop_token& stop) { watch(stop); }};
};

}  // namespace kunci::campaign
