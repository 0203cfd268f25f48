#pragma once

#include <kunci/lock_operations.hpp>

#include "run.hpp"

#include <cassert>
#include <chrono>
#include <cstddef>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

// Locks and releases as an application does, and records the outcomes.

namespace kunci::comparison {

/// Calls `try_lock(error)` until it returns a guard.
template <typename TryLock>
[[nodiscard]] auto lock_with_retries(Run& run, const TryLock& try_lock) {
    const Duration begun = run.now();
    run.recorder.begin_use(begun);
    while (true) {
        std::error_code error;
        if (auto guard = try_lock(error)) {
            run.recorder.add_grant();
            run.recorder.add_wait(run.now() - begun);
            return std::move(*guard);
        }
        if (error) run.recorder.add_error();
        run.sleep(std::chrono::milliseconds{50});
    }
}

template <typename Guard>
void release(Run& run, Guard& guard) {
    const bool was_held = guard.held();
    std::error_code error;
    const bool is_released = guard.release(error);
    if (error) run.recorder.add_error();
    if (!was_held || (!is_released && !error)) run.recorder.add_lost_guard();
    run.recorder.end_use(run.now());
}

/// The default options, but the call waits.
[[nodiscard]] inline LockOptions waiting() {
    return {.wait_timeout = std::chrono::minutes{10}};
}

/// One piece of work under a lock.
struct Call {
    std::size_t client;
    Duration hold_time;
    Duration arrival{0};
    std::vector<std::string> keys{"job"};
    LockOptions options = waiting();
};

inline void perform(Run& run, const Call& call) {
    assert(!call.keys.empty());
    LockOperations& locks = *run.clients.at(call.client);
    const auto hold = [&](const auto& try_lock) {
        auto guard = lock_with_retries(run, [&](std::error_code& error) {
            if (run.has_planted_cost) static_cast<void>(locks.holders(call.keys.front(), error));
            return try_lock(error);
        });
        const Recorder::Holder holder{run.recorder, guard, call.keys, call.options};
        run.sleep(call.hold_time);
        release(run, guard);
    };
    if (call.keys.size() == 1) {
        hold([&](std::error_code& error) { return locks.try_lock(call.keys.front(), call.options, error); });
    } else {
        hold([&](std::error_code& error) { return locks.try_lock_all(call.keys, call.options, error); });
    }
}

}  // namespace kunci::comparison
