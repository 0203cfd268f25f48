// A job that is due at a time of day, and is repeated until one run has finished. periodic_job.cpp uses it.
#pragma once

#include <kunci/lock_operations.hpp>

#include <chrono>
#include <functional>
#include <stop_token>
#include <string>

namespace on_the_clock {

// [clock]
struct Job {
    std::string key;
    std::chrono::seconds period;
    std::chrono::seconds offset;                       // from midnight UTC
    std::function<bool(const std::stop_token&)> work;  // returns false if it has stopped before its end
    std::string last_done = {};                        // what this instance remembers, if Redis forgets it
};

/// Runs the job, unless another instance is running it, or a run has finished for the last time that it was due.
inline void run_if_due(kunci::LockOperations& locks, Job& job, const kunci::LockOptions& options,
                       std::chrono::system_clock::time_point now = std::chrono::system_clock::now()) {
    const auto seconds = std::chrono::floor<std::chrono::seconds>(now.time_since_epoch());
    const auto due = seconds - (seconds - job.offset) % job.period;
    const std::string done = job.key + ":done-" + std::to_string(due.count());
    const auto is_marked = [&] {
        const bool exists = locks.holders(done).locked;
        if (exists) job.last_done = done;
        return exists;
    };
    const auto mark = [&] {  // for good; its own label keeps it from a break of this machine's locks
        job.last_done = done;
        static_cast<void>(locks.try_acquire(done, {.ttl = 2 * job.period, .label = "done"}));
    };
    if (is_marked()) return;
    if (job.last_done == done) return mark();
    locks.try_with_lock(job.key, options, [&](const std::stop_token& stop) {
        if (!is_marked() && job.work(stop)) mark();
    });
}
// [/clock]

}  // namespace on_the_clock
