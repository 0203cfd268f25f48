#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/testing/model_redis.hpp>
#include <kunci/testing/simulation/simulated_clock.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::testing {

/// A server of a simulated world: `ModelRedis` with a time of day of its own, which can stop and come back.
class SimulatedServer {
  public:
    /// `ahead`: of the true time of day. `period`: for which its clock runs too fast, or too slow, at a time.
    SimulatedServer(const detail::Timeline& timeline, std::size_t number, detail::Rate rate, Duration period,
                    Duration ahead)
        : timeline_{timeline}, number_{number}, rate_{rate}, period_{period}, ahead_{ahead} {
        start_anew();
    }

    /// Nothing reaches it any more; its data stays as it is.
    void stop() { is_up_ = false; }
    /// Comes back, with or without its data.
    void start(bool with_data) {
        if (!with_data) start_anew();
        is_up_ = true;
    }
    [[nodiscard]] bool is_up() const { return is_up_; }
    /// How often it has started without data.
    [[nodiscard]] std::size_t runs() const { return runs_; }

    /// Its time of day jumps; it may go backwards.
    void shift_time(Duration by) {
        ahead_ += by;
        ++changes_;
    }

    /// Looks at it, or changes it, behind everybody's back.
    Reply command(std::initializer_list<std::string_view> arguments) {
        ++changes_;
        return redis_.execute({arguments.begin(), arguments.size()}, time_of_day());
    }
    Reply execute(const Command& command) {
        ++changes_;
        return redis_.execute(command, time_of_day());
    }
    /// Counts whatever may have changed it, but for the time.
    [[nodiscard]] std::uint64_t changes() const { return changes_; }

    /// What stands at `key` now, and will at `true_time` unless somebody changes it; null if that is nothing. Valid until the next change.
    [[nodiscard]] const Keyspace::Entry* find(std::string_view key,
                                              Duration true_time = Duration::zero()) const {
        const Keyspace::Entry* entry = redis_.find(key);
        return entry != nullptr && lasts(*entry, (std::max)(true_time, timeline_.now())) ? entry : nullptr;
    }

    /// A key with this prefix that never expires; empty if there is none.
    [[nodiscard]] std::string_view find_lasting(std::string_view prefix) const {
        for (const auto& [key, entry] : redis_.keys()) {
            if (!entry.expires_at && key.starts_with(prefix)) return key;
        }
        return {};
    }

  private:
    void start_anew() {
        std::string run_id(40, '0');
        run_id[0] = static_cast<char>('a' + number_ % 6);
        run_id[1] = static_cast<char>('0' + number_ / 6 % 10);
        run_id[2] = static_cast<char>('0' + runs_++ % 10);
        ++changes_;
        redis_ = ModelRedis{std::move(run_id), time_of_day()};
    }

    [[nodiscard]] bool lasts(const Keyspace::Entry& entry, Duration true_time) const {
        const auto ms = std::chrono::floor<std::chrono::milliseconds>(time_of_day(true_time));
        return !entry.expires_at || ms <= *entry.expires_at;
    }

    [[nodiscard]] WallTime time_of_day() const { return time_of_day(timeline_.now()); }
    [[nodiscard]] WallTime time_of_day(Duration true_time) const {
        return detail::beginning_of_time +
               std::chrono::floor<WallTime>(rate_.shown(true_time, period_) + ahead_);
    }

    const detail::Timeline& timeline_;
    std::size_t number_;
    detail::Rate rate_;
    Duration period_;
    Duration ahead_;
    std::size_t runs_ = 0;
    std::uint64_t changes_ = 0;
    bool is_up_ = true;
    ModelRedis redis_;
};

}  // namespace kunci::testing
