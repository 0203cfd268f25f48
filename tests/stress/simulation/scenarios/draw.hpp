#pragma once

#include "stress/simulation/dice.hpp"
#include "stress/simulation/scenarios/scenario.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>

namespace kunci::test::scenarios {

/// Draws the scenario of a seed.
///
/// Most promises have exceptions, so a scenario with a little of everything would be excused from all. Each one
/// therefore has only a few of the features (Groce et al.: Swarm Testing, 2012).
class Draw {
  public:
    [[nodiscard]] static Scenario of(std::uint64_t seed, bool must_have_event_loop = false) {
        return Draw{seed, must_have_event_loop}.scenario_;
    }

  private:
    Draw(std::uint64_t seed, bool must_have_event_loop) : dice_{seed} {
        scenario_.event_loop = dice_.toss() || must_have_event_loop;
        draw_setting();
        for (std::size_t count = dice_.of_any_magnitude(1, 7); count > 0; --count) add_client();
        if (dice_.one_in(2)) add_try_loop();
        // The simulated event loop takes several keys one by one, and not as a real one does.
        const bool has_lock_all = !scenario_.event_loop && dice_.one_in(3);
        if (has_lock_all) add_lock_all();
        // These two have most to do when a server stalls.
        if (dice_.one_in(has_lock_all || scenario_.servers > 1 ? 2 : 5)) add_stalls();
        limit_the_cost();
    }

    void draw_setting() {
        using namespace std::chrono_literals;
        scenario_.servers = dice_.one_in(4) ? 3 : 1;
        scenario_.round_trip = dice_.of_any_magnitude(200us, 40ms);
        if (dice_.toss()) scenario_.ttl = 1500ms;  // so that refreshes come during a hold
        scenario_.variation = dice_.one_in(4) ? 0 : dice_.toss() ? 30 : 100;
        scenario_.locks = dice_.one_in(4) ? 2 + dice_.below(2) : 1;
        scenario_.duration = 2 * Scenario::calm_time;

        has_writers_ = !dice_.one_in(4);
        has_readers_ = dice_.one_in(has_writers_ ? 4 : 2);
        const bool has_semaphore = has_writers_ || has_readers_ ? dice_.one_in(6) : true;
        if (has_semaphore && scenario_.servers == 1)
            limit_ = static_cast<std::int64_t>(dice_.of_any_magnitude(2, 15));
        has_writers_ |= !has_readers_ && limit_ == 1;
        scenario_.fencing = dice_.one_in(4) && (scenario_.servers == 1 || !has_readers_);
    }

    void add_client() {
        using namespace std::chrono_literals;
        Client client;
        if (has_distant_clients_ && dice_.toss()) client.further_away = dice_.of_any_magnitude(1ms, 30ms);
        if (has_pollers_ && dice_.toss()) (dice_.toss() ? client.hand_off : client.may_subscribe) = false;
        // On an event loop, a slow observer stops the loop.
        if (has_slow_observers_ && !scenario_.event_loop)
            client.observer_takes = dice_.of_any_magnitude(1ms, 2s);
        scenario_.clients.push_back(client);
        for (std::size_t count = dice_.of_any_magnitude(1, 3); count > 0; --count) add_callers();
    }

    void add_callers() {
        using namespace std::chrono_literals;
        Callers callers{.client = scenario_.clients.size() - 1};
        callers.count = dice_.of_any_magnitude(1, 15);
        callers.lock = dice_.below(scenario_.locks);
        callers.limit = any_limit();
        callers.hold = has_equal_holds_ ? usual_hold_ : any_hold();
        if (has_pauses_ && dice_.toss()) callers.pause = dice_.of_any_magnitude(100us, 1s);
        callers.wait_timeout = any_wait();
        if (has_cancellations_ && dice_.toss()) callers.cancel_after = dice_.of_any_magnitude(1ms, 2s);
        // A call that fails at once is not repeated at once.
        if (callers.patience() < 20ms) callers.pause = std::max<Duration>(callers.pause, 5ms);
        scenario_.callers.push_back(callers);
    }

    void add_try_loop() {
        scenario_.callers.push_back(
            {.client = scenario_.clients.size(),
             .hold = dice_.of_any_magnitude(std::chrono::microseconds{100}, try_interval),
             .pause = try_interval});
        scenario_.clients.emplace_back();
    }

    void add_lock_all() {
        using namespace std::chrono_literals;
        Callers callers{.client = dice_.below(scenario_.clients.size())};
        callers.keys = std::max(scenario_.locks, dice_.toss() ? dice_.of_any_magnitude(2, 1000) : 1000);
        callers.hold = dice_.toss() ? any_hold() : 1s;
        callers.pause = 1ms * static_cast<int>(callers.keys);
        callers.wait_timeout = dice_.toss() ? any_wait() : dice_.of_any_magnitude(10ms, 2s);
        scenario_.callers.push_back(callers);
    }

    void add_stalls() {
        using namespace std::chrono_literals;
        const bool hangs = dice_.one_in(3);
        Duration at = Scenario::calm_time;
        for (std::size_t count = hangs ? 1 : 1 + dice_.below(4); count > 0; --count) {
            Stall stall{at + dice_.of_any_magnitude(100ms, 800ms),
                        hangs ? dice_.of_any_magnitude(1s, 8s) : dice_.of_any_magnitude(50ms, 800ms)};
            if (scenario_.servers > 1 && dice_.toss()) stall.server = dice_.below(scenario_.servers);
            scenario_.stalls.push_back(stall);
            at = stall.end();
        }
        scenario_.duration = at + 2 * Scenario::calm_time;
    }

    [[nodiscard]] std::int64_t any_limit() {
        for (;;) {
            const std::size_t kind = dice_.below(3);
            if (kind == 0 && has_writers_) return 1;
            if (kind == 1 && has_readers_) return readers;
            if (kind == 2 && limit_ > 1) return limit_;
        }
    }

    [[nodiscard]] Duration any_hold() {
        return dice_.of_any_magnitude(std::chrono::microseconds{100}, std::chrono::seconds{1});
    }

    [[nodiscard]] Duration any_wait() {
        using namespace std::chrono_literals;
        if (has_equal_waits_) return usual_wait_;
        if (has_tries_ && dice_.one_in(3)) return Duration::zero();
        if (has_short_waits_ && dice_.toss()) return dice_.of_any_magnitude(1ms, 500ms);
        return dice_.toss() ? dice_.of_any_magnitude(500ms, 10s) : Duration::max();
    }

    /// Many callers near a server would make a scenario last as long as a hundred others.
    void limit_the_cost() {
        constexpr Duration::rep most_calls = 10'000;
        while (estimate_calls() > most_calls) scenario_.round_trip *= 2;
        // For each command that is cut off, a client repeats a release until the scenario ends.
        for (Callers& each : scenario_.callers) {
            const Duration cut_off_after =
                each.only_tries() ? each.cancel_after.value_or(scenario_.duration) : each.patience();
            if (cut_off_after < 2 * scenario_.longest_round_trip())
                each.pause = std::max(each.pause, try_interval * static_cast<int>(each.count));
        }
    }

    [[nodiscard]] Duration::rep estimate_calls() const {
        Duration::rep of_writers = 0;  // they take turns, so the fastest counts
        Duration::rep of_others = 0;
        for (const Callers& each : scenario_.callers) {
            const Duration cycle = each.pause + scenario_.round_trip + std::min(each.hold, each.patience());
            const Duration::rep of_one = scenario_.duration / cycle;
            const auto at_once = std::min(static_cast<std::int64_t>(each.count), each.limit);
            if (each.limit == 1) of_writers = std::max(of_writers, of_one);
            of_others += each.patience() < std::chrono::milliseconds{100}
                             ? of_one * static_cast<Duration::rep>(each.count)
                         : each.limit > 1 ? of_one * at_once
                                          : 0;
        }
        return (of_writers + of_others) * static_cast<Duration::rep>(scenario_.servers);
    }

    Dice dice_;
    Scenario scenario_;
    bool has_writers_ = false;
    bool has_readers_ = false;
    std::int64_t limit_ = 1;  // of the semaphore, if there is one
    const bool has_tries_ = dice_.one_in(6);
    const bool has_short_waits_ = dice_.one_in(4);
    const bool has_cancellations_ = dice_.one_in(5);
    const bool has_pauses_ = dice_.toss();
    const bool has_distant_clients_ = dice_.one_in(6);
    const bool has_pollers_ = dice_.one_in(8);
    const bool has_slow_observers_ = dice_.one_in(8);
    const bool has_equal_holds_ = dice_.toss();
    const Duration usual_hold_ = any_hold();
    const bool has_equal_waits_ = dice_.one_in(4);
    const Duration usual_wait_ =
        dice_.of_any_magnitude(std::chrono::milliseconds{250}, std::chrono::seconds{4});
};

}  // namespace kunci::test::scenarios
