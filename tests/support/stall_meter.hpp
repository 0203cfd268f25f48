#pragma once

#include <kunci/detail/os/signals_blocked.hpp>
#include <kunci/time.hpp>

#include <poll.h>
#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <mutex>
#include <thread>
#include <vector>

namespace kunci::test {

/// Measures how long this process, or a part of it, has stood still: stopped, or without a processor. On each processor a
/// thread that wants to wake up every few milliseconds notes by how much it was late: that of a virtual machine can stand
/// still alone, and with it whichever thread was there. Thread-safe. In a forked child it measures nothing any more.
class StallMeter {
  public:
    struct Stall {
        TimePoint from;
        TimePoint to;
    };

    /// The one of this process, from now on and for ever.
    [[nodiscard]] static StallMeter& instance() {
        static StallMeter& meter = *new StallMeter;  // its thread ends with the process
        return meter;
    }

    /// The longest stall, or part of one, since `start`. A stall that goes on now is included.
    [[nodiscard]] Duration longest_since(TimePoint start) const {
        // A forked child does without the mutex. A thread of the parent may have held it at the fork.
        if (::getpid() != home_) return Duration::zero();
        const std::lock_guard lock{mutex_};
        const auto length_of = [&](const Stall& stall) { return stall.to - std::max(stall.from, start); };
        const Stall current{std::ranges::min(last_beats_) + beat, SteadyClock::now()};
        Duration longest = std::max<Duration>(length_of(current), Duration::zero());
        for (const Stall& each : stalls_) longest = std::max<Duration>(longest, length_of(each));
        return longest;
    }

    /// Those of more than 10 ms that have ended. REQUIRES: this is no forked child.
    [[nodiscard]] std::vector<Stall> stalls() const {
        const std::lock_guard lock{mutex_};
        return stalls_;
    }

  private:
    static constexpr std::chrono::milliseconds beat{5};
    static constexpr std::chrono::milliseconds worth_noting{10};

    /// More are not watched: a machine with so many does not depend on one.
    static constexpr std::size_t most_processors = 8;

    StallMeter() {
        const kunci::detail::os::SignalsBlocked blocked;  // a storm of signals must not wake them
        const std::vector<int> processors = own_processors();
        last_beats_.assign(processors.size(), SteadyClock::now());
        for (std::size_t i = 0; i < processors.size(); ++i) {
            std::thread{[this, i, processor = processors[i]] { run(i, processor); }}.detach();
        }
    }

    [[nodiscard]] static std::vector<int> own_processors() {
        cpu_set_t set;
        CPU_ZERO(&set);
        std::vector<int> processors;
        ::sched_getaffinity(0, sizeof set, &set);
        for (int i = 0; i < CPU_SETSIZE && processors.size() < most_processors; ++i) {
            if (CPU_ISSET(i, &set)) processors.push_back(i);
        }
        if (processors.empty()) processors.push_back(0);  // it has more than fit into the set
        return processors;
    }

    [[noreturn]] void run(std::size_t index, int processor) {
        cpu_set_t only;
        CPU_ZERO(&only);
        CPU_SET(processor, &only);
        ::sched_setaffinity(0, sizeof only, &only);
        while (true) {
            ::poll(nullptr, 0, static_cast<int>(beat.count()));
            const TimePoint now = SteadyClock::now();
            const std::lock_guard lock{mutex_};
            TimePoint& last = last_beats_[index];
            if (now - last - beat > worth_noting) stalls_.push_back({last + beat, now});
            last = now;
        }
    }

    const pid_t home_ = ::getpid();
    mutable std::mutex mutex_;
    std::vector<TimePoint> last_beats_;  // guarded by mutex_
    std::vector<Stall> stalls_;          // guarded by mutex_
};

/// Measuring begins with the program.
inline const StallMeter& stall_meter = StallMeter::instance();

}  // namespace kunci::test
