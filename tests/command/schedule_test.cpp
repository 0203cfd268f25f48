// The rule of `kunci run --once-per`, on more firings than a test with processes could make.
#include "../../examples/kunci/schedule.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <random>
#include <vector>

namespace kunci::command {
namespace {

using namespace std::chrono_literals;

const std::vector<milliseconds> periods{1min, 5min, 1h, 6h, 24h, 7 * 24h};

/// Returns the firings that run the job.
std::vector<Moment> runs_among(std::vector<Moment> firings, milliseconds period) {
    std::ranges::sort(firings);
    std::vector<Moment> runs;
    std::optional<LastRun> last;
    for (const Moment now : firings) {
        if (last && !is_due(*last, now, now)) continue;
        last = LastRun{.period = period, .began_at = now, .next_at = next_run(last, period, now, now)};
        runs.push_back(now);
    }
    return runs;
}

milliseconds up_to(milliseconds most, std::mt19937_64& random) {
    return milliseconds{random() % static_cast<std::uint64_t>(most.count())};
}

TEST(Schedule, runs_each_round_once_whichever_machines_fire_within_the_leeway) {
    std::mt19937_64 random{44};
    for (const milliseconds period : periods) {
        std::vector<Moment> firings;
        constexpr std::size_t rounds = 2000;
        for (std::size_t round = 0; round < rounds; ++round) {
            for (std::size_t machines = 1 + random() % 4; machines > 0; --machines)
                firings.push_back(static_cast<int>(round) * period + up_to(leeway(period), random));
        }
        const std::vector<Moment> runs = runs_among(firings, period);
        ASSERT_EQ(runs.size(), rounds) << readable(period);
        for (std::size_t round = 0; round < rounds; ++round)
            ASSERT_EQ(runs[round] / period, static_cast<int>(round));
    }
}

TEST(Schedule, skips_no_round_when_the_clock_of_the_server_is_slow) {
    for (const milliseconds period : periods) {
        std::vector<Moment> firings;
        for (int round = 0; round < 10'000; ++round) firings.push_back(round * (period - period / 200));
        EXPECT_EQ(runs_among(firings, period), firings) << readable(period);
    }
}

TEST(Schedule, returns_to_the_regular_firings_after_a_run_that_catches_up) {
    const std::vector<Moment> after_hours{0h, 31h, 48h, 72h};
    EXPECT_EQ(runs_among(after_hours, 24h), after_hours);
    const std::vector<Moment> after_days{0h, 55h, 72h, 96h};
    EXPECT_EQ(runs_among(after_days, 24h), after_days);
}

TEST(Schedule, runs_a_daily_job_once_a_day_in_any_two_time_zones_of_which_one_drops_out_at_times) {
    std::mt19937_64 random{44};
    for (milliseconds apart = 30min; apart < 22h; apart += 30min) {
        std::vector<Moment> firings;
        constexpr int days = 400;
        for (int day = 0; day < days; ++day) {
            if (day == 0 || random() % 10 != 0) firings.emplace_back(day * 24h);
            firings.push_back(day * 24h + apart);
        }
        const std::vector<Moment> runs = runs_among(firings, 24h);
        EXPECT_NEAR(static_cast<double>(runs.size()), days, days / 100.0) << readable(apart);
    }
}

TEST(Schedule, leaves_half_a_period_after_a_run_that_has_waited_but_skips_no_regular_firing) {
    for (const milliseconds period : periods) {
        const LastRun last{.period = period, .began_at = 0ms, .next_at = period - leeway(period)};
        for (const milliseconds waited : {0ms, leeway(period) / 2, leeway(period)}) {
            const Moment next = next_run_after_wait(last, period, period, period + waited);
            EXPECT_GE(next, period + waited + period / 2) << readable(period);
            EXPECT_LE(next, 2 * period) << readable(period);
        }
    }
}

TEST(Schedule, keeps_its_limits_however_often_the_job_fires) {
    std::mt19937_64 random{44};
    for (const milliseconds period : periods) {
        for (const int per_period : {1, 2, 3, 60}) {
            std::vector<Moment> firings{0ms};
            while (firings.back() < 300 * period)
                firings.push_back(firings.back() + up_to(2 * period / per_period, random));
            const std::vector<Moment> runs = runs_among(firings, period);
            EXPECT_LE(runs.size(), 306U);  // 1% more, and the ends
            for (std::size_t i = 1; i < runs.size(); ++i) {
                ASSERT_GE(runs[i] - runs[i - 1], period / 2);
                // No firing is skipped once a whole period has passed.
                ASSERT_LE(runs[i],
                          *std::ranges::lower_bound(firings, std::min(runs[i - 1] + period, firings.back())));
            }
        }
    }
}

}  // namespace
}  // namespace kunci::command
