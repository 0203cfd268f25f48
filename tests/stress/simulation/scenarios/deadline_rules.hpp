#pragma once

#include <kunci/client_options.hpp>
#include <kunci/lock_options.hpp>

#include "stress/simulation/scenarios/history.hpp"
#include "stress/simulation/scenarios/scenario.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>

// Each call and each destructor returns within its stated time, whatever the servers do.

namespace kunci::test::scenarios {

struct Violation {
    const char* rule;
    std::string what;
};
using Verdict = std::optional<Violation>;

inline const Duration operation_timeout = ClientOptions{}.operation_timeout.value();

/// The time for which servers have stalled during `span`. Each stall counts for at most `most`.
[[nodiscard]] inline Duration stalled_during(const Scenario& scenario, Span span, Duration most) {
    Duration sum{0};
    for (const Stall& each : scenario.stalls) sum += std::min(span.overlap({each.at, each.end()}), most);
    return sum;
}

/// Up to 8 keys may go one by one, and more in a few batches. Either may need a script's text, or a fencing token. On a link
/// that is slow for the `ttl`, the batches are small, or there are none.
[[nodiscard]] inline Duration time_for_all_keys(const Scenario& scenario, const Callers& callers) {
    const Duration step = (scenario.fencing ? 2 : 1) * scenario.longest_round_trip();
    const bool is_slow = 32 * step > std::min(scenario.ttl, 4 * operation_timeout);
    return (12 + (is_slow ? static_cast<int>(callers.keys) : 0)) * step;
}

/// A try may await a release of its own client, and then ask again. On a Redlock, it repeats a split vote.
[[nodiscard]] inline Duration longest_try(const Scenario& scenario, const Call& call) {
    const Duration of_one = 2 * scenario.longest_round_trip();
    const Duration usual =
        scenario.servers == 1 ? 3 * of_one : 16 * (of_one + LockOptions{}.retry_interval.value());
    const Span since_recently{call.call.from - Scenario::calm_time, call.call.to};
    const bool is_calm = stalled_during(scenario, since_recently, Duration::max()) == Duration::zero();
    return usual + (is_calm ? Duration::zero() : 3 * operation_timeout);
}

/// See `LockOptions::wait_timeout` and `LockOperations::lock_all`.
[[nodiscard]] inline Duration longest_call(const Scenario& scenario, const Call& call) {
    using namespace std::chrono_literals;
    const Callers& callers = *call.of;
    Duration longest = std::clamp<Duration>(callers.wait_timeout, 100ms, never);
    // An event loop first awaits its own releases of that key.
    if (scenario.event_loop) longest += 100ms;
    if (callers.only_tries()) longest = longest_try(scenario, call);
    if (callers.cancel_after) longest = std::min(longest, *callers.cancel_after);
    if (callers.keys > 1)
        longest += 2 * time_for_all_keys(scenario, callers) +
                   stalled_during(scenario, call.call, 3 * operation_timeout);
    // After the wait, each key that others want still gets a try. On a Redlock, that may take many rounds.
    if (callers.keys > 1 && scenario.servers > 1)
        longest += static_cast<int>(scenario.locks) * longest_try(scenario, call);
    return longest + call.in_observer.value_or(Span{}).length();
}

/// See promise 6.
[[nodiscard]] inline Duration longest_destructor(const Scenario& scenario, const Call& call, Span release) {
    const Duration for_refresh = std::min(operation_timeout, scenario.ttl / 6);
    const Duration usual =
        call.of->keys > 1 ? time_for_all_keys(scenario, *call.of) : 5 * scenario.longest_round_trip();
    return usual + stalled_during(scenario, release, for_refresh + operation_timeout);
}

[[nodiscard]] inline Verdict check_deadlines(const Scenario& scenario, const History& history) {
    for (const Call& call : history) {
        if (call.call.length() > longest_call(scenario, call))
            return {{"deadline", in_words(call) + " has taken " + in_words(call.call.length())}};
        if (call.release && call.release->length() > longest_destructor(scenario, call, *call.release)) {
            return {{"destructor", "the destructor after " + in_words(call) + " has taken " +
                                       in_words(call.release->length())}};
        }
    }
    return std::nullopt;
}

}  // namespace kunci::test::scenarios
