#pragma once

// The line protocol between a benchmark and a contender, which is one process with one client.
//
// A contender is started as `COMMAND KEY URL...`. All times are nanoseconds, and instants are of
// CLOCK_MONOTONIC.
//
// It reads orders of the form `HOLD UNTIL`, and carries out each by taking turns. In a turn it waits for the
// lock, prints `GOT GAVE`, holds the lock for HOLD, and releases it. The first turn with GOT >= UNTIL is the
// last of the order.
//
// GOT is when the acquire returned. GAVE is the instant just before the release of the contender's previous
// turn, or 0. It comes a turn late because printing after a release would take the core from the next owner.

#include <chrono>
#include <cstdint>
#include <iostream>
#include <thread>

namespace kunci::benchmark {

/// On Linux, `steady_clock` is CLOCK_MONOTONIC.
[[nodiscard]] inline std::chrono::nanoseconds monotonic_now() {
    return std::chrono::steady_clock::now().time_since_epoch();
}

/// The contender's side, until the input ends. `lock()` returns a guard, whose destructor releases.
void take_turns(const auto& lock) {
    std::chrono::nanoseconds gave{0};
    for (std::int64_t hold = 0, until = 0; std::cin >> hold >> until;) {
        std::chrono::nanoseconds got{0};
        do {
            const auto guard = lock();
            got = monotonic_now();
            std::cout << got.count() << ' ' << gave.count() << '\n' << std::flush;
            std::this_thread::sleep_for(std::chrono::nanoseconds{hold});
            gave = monotonic_now();
        } while (got.count() < until);
    }
}

}  // namespace kunci::benchmark
