#pragma once

// The line protocol between kunci_benchmark_hot and a contender, which is one process with several threads.
//
// A contender is started as `COMMAND THREADS KEY URL`. Times are as in take_turns.hpp. It prints `ready` when each thread
// has had a turn, and reads one order `HOLD UNTIL`. Each thread then takes turns without a pause, until it gets the lock
// after UNTIL. At the end, the contender prints `THREAD ASKED GOT GAVE` for each turn, and then `done`.

#include "take_turns.hpp"

#include <sys/prctl.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <future>
#include <iostream>
#include <latch>
#include <string>
#include <thread>
#include <vector>

namespace kunci::benchmark {

struct HotOrder {
    std::chrono::nanoseconds hold{};
    std::chrono::nanoseconds until{};
};

/// Returns the lines of one thread. `with_lock(work)` calls `work` under the lock.
[[nodiscard]] std::string take_turns_of_thread(std::size_t thread, const HotOrder& order,
                                               const auto& with_lock) {
    std::string lines;
    for (std::chrono::nanoseconds got{}, gave{}; got < order.until;) {
        const std::chrono::nanoseconds asked = monotonic_now();
        with_lock([&] {
            got = monotonic_now();
            std::this_thread::sleep_for(order.hold);
            gave = monotonic_now();
        });
        lines += std::to_string(thread);
        for (const std::chrono::nanoseconds each : {asked, got, gave})
            lines += ' ' + std::to_string(each.count());
        lines += '\n';
    }
    return lines;
}

/// The contender's side. Each thread calls `make_lock()` once, and gets its `with_lock`.
void take_hot_turns(std::size_t threads, const auto& make_lock) {
    ::prctl(PR_SET_TIMERSLACK, 1UL);  // by default, a sleep may take 50 us longer
    std::latch ready{static_cast<std::ptrdiff_t>(threads)};
    std::promise<HotOrder> promised;
    const std::shared_future<HotOrder> order = promised.get_future();
    std::vector<std::string> lines(threads);
    std::vector<std::jthread> workers;
    workers.reserve(threads);
    for (std::size_t i = 0; i < threads; ++i) {
        workers.emplace_back([&, i, order] {
            const auto with_lock = make_lock();
            with_lock([] {});
            ready.count_down();
            lines[i] = take_turns_of_thread(i, order.get(), with_lock);
        });
    }
    ready.wait();
    std::cout << "ready" << std::endl;
    std::int64_t hold = 0;
    std::int64_t until = 0;
    std::cin >> hold >> until;
    promised.set_value({std::chrono::nanoseconds{hold}, std::chrono::nanoseconds{until}});
    workers.clear();
    for (const std::string& each : lines) std::cout << each;
    std::cout << "done" << std::endl;
}

}  // namespace kunci::benchmark
