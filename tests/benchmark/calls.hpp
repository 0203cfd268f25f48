#pragma once

#include "runs.hpp"
#include "turns.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <limits>
#include <mutex>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::benchmark {

using Instant = std::chrono::steady_clock::time_point;
using Milliseconds = std::chrono::duration<double, std::milli>;

/// A time in which something is counted.
struct Window {
    Instant begin = Instant::min();
    Instant end = Instant::max();
};

/// The acquires of some callers. Each belongs to the window in which it returned. Thread-safe.
class Calls {
  public:
    enum class End { granted, refused, failed };

    /// Records a call that has just returned.
    void add(Instant began, bool is_granted, const std::error_code& error) {
        const Call call{began, Instant::clock::now(),
                        is_granted ? End::granted
                        : error    ? End::failed
                                   : End::refused};
        const std::lock_guard lock{mutex_};
        calls_.push_back(call);
    }

    [[nodiscard]] std::size_t size() const {
        const std::lock_guard lock{mutex_};
        return calls_.size();
    }
    [[nodiscard]] std::size_t count(Window window, End end = End::granted) const {
        return times(window, end).size();
    }
    [[nodiscard]] double turns_a_second(Window window) const {
        return a_second(count(window), window.end - window.begin);
    }

    /// That percentile of how long the calls took. It is infinite if none has returned.
    [[nodiscard]] Milliseconds time(Window window, std::size_t percent, End end = End::granted) const {
        std::vector<Milliseconds> all = times(window, end);
        if (all.empty()) return Milliseconds{std::numeric_limits<double>::infinity()};
        return percentile(std::move(all), percent);
    }

    /// The mean number of holders, if each stays for `tenure`.
    [[nodiscard]] double holders(Window window, std::chrono::nanoseconds tenure) const {
        const std::lock_guard lock{mutex_};
        Milliseconds held{};
        for (const Call& call : calls_) {
            const Instant from = std::max(call.returned, window.begin);
            const Instant until = std::min(call.returned + tenure, window.end);
            if (call.end == End::granted && from < until) held += until - from;
        }
        return held / (window.end - window.begin);
    }

  private:
    struct Call {
        Instant began;
        Instant returned;
        End end;
    };

    [[nodiscard]] std::vector<Milliseconds> times(Window window, End end) const {
        const std::lock_guard lock{mutex_};
        std::vector<Milliseconds> found;
        for (const Call& call : calls_) {
            if (call.end == end && call.returned >= window.begin && call.returned < window.end)
                found.emplace_back(call.returned - call.began);
        }
        return found;
    }

    mutable std::mutex mutex_;
    std::vector<Call> calls_;
};

}  // namespace kunci::benchmark
