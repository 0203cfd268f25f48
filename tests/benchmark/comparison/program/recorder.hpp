#pragma once

#include <kunci/lock_options.hpp>
#include <kunci/testing/simulation.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cassert>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <map>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::comparison {

/// By the names that the README explains.
using Figures = std::map<std::string, double>;

/// Records what the callers of one run experience.
class Recorder {
  public:
    /// Counts a guard among the holders of its keys, for as long as this object lives.
    class Holder {
      public:
        template <typename Guard>
        Holder(Recorder& recorder, const Guard& guard, std::vector<std::string> keys,
               const LockOptions& options)
            : recorder_{recorder},
              is_held_{[&guard] { return guard.held(); }},
              keys_{std::move(keys)},
              limit_{options.shared ? std::numeric_limits<std::int64_t>::max() : options.limit.value_or(1)} {
            for (const std::string& key : keys_) recorder_.add_holder(key, *this);
        }
        Holder(const Holder&) = delete;
        Holder& operator=(const Holder&) = delete;
        ~Holder() {
            for (const std::string& key : keys_) std::erase(recorder_.holders_[key], this);
        }

      private:
        friend class Recorder;

        Recorder& recorder_;
        std::function<bool()> is_held_;
        std::vector<std::string> keys_;
        std::int64_t limit_;
    };

    /// `client` lends the threads that time the overlaps.
    explicit Recorder(testing::SimulatedClient& client) : client_{client} {}

    void add_grant() { ++grants_; }
    void add_wait(Duration wait) { waits_.push_back(wait); }
    void add_lost_guard() { ++lost_guards_; }
    void add_error() { ++errors_; }
    void add_timeout() { ++timeouts_; }

    /// A lock is in use from a call of `lock` to the end of its `release`.
    void begin_use(Duration now) {
        if (users_++ == 0) in_use_since_ = now;
    }
    void end_use(Duration now) {
        assert(users_ > 0);
        if (--users_ == 0) time_in_use_ += now - in_use_since_;
        last_use_ = now;
    }

    /// Throws `std::runtime_error` if nobody has got a lock.
    [[nodiscard]] Figures figures() const {
        if (grants_ == 0) throw std::runtime_error("no lock was granted");
        assert(users_ == 0 && last_use_ > Duration::zero());
        return {{"grants", grants_},
                {"wait_p50_ms", wait_in_ms(50)},
                {"wait_p99_ms", wait_in_ms(99)},
                {"lost_guards", lost_guards_},
                {"errors", errors_},
                {"timeouts", timeouts_},
                {"overlaps", overlaps_},
                {"overlap_ms", std::chrono::duration<double, std::milli>{overlap_time_}.count()},
                {"most_holders", most_holders_},
                {"use_percent", 100.0 * time_in_use_ / last_use_}};
    }

  private:
    /// Of the guards of one key that are `held()`.
    struct Occupancy {
        int holders = 0;
        std::int64_t limit = std::numeric_limits<std::int64_t>::max();

        [[nodiscard]] bool is_overlap() const { return holders > limit; }
    };

    [[nodiscard]] Occupancy occupancy_of(const std::string& key) const {
        Occupancy occupancy;
        for (const Holder* holder : holders_.at(key)) {
            if (!holder->is_held_()) continue;
            ++occupancy.holders;
            occupancy.limit = std::min(occupancy.limit, holder->limit_);
        }
        return occupancy;
    }

    void add_holder(const std::string& key, const Holder& added) {
        holders_[key].push_back(&added);
        const Occupancy occupancy = occupancy_of(key);
        most_holders_ = std::max(most_holders_, occupancy.holders);
        if (!occupancy.is_overlap()) return;
        ++overlaps_;
        if (timed_keys_.insert(key).second) client_.start([this, key] { time_overlap(key); });
    }

    /// Polls, because a stop callback would make a guard do other work than the workload's.
    void time_overlap(const std::string& key) {
        constexpr std::chrono::milliseconds step{1};
        for (; occupancy_of(key).is_overlap(); overlap_time_ += step) client_.sleep(step);
        timed_keys_.erase(key);
    }

    [[nodiscard]] double wait_in_ms(std::size_t percentile) const {
        assert(!waits_.empty() && percentile < 100);
        std::vector<Duration> sorted = waits_;
        std::ranges::sort(sorted);
        return std::chrono::duration<double, std::milli>{sorted[sorted.size() * percentile / 100]}.count();
    }

    testing::SimulatedClient& client_;
    std::map<std::string, std::vector<const Holder*>> holders_;  // by key
    std::set<std::string> timed_keys_;
    Duration overlap_time_{0};
    std::vector<Duration> waits_;
    int grants_ = 0;
    int lost_guards_ = 0;
    int errors_ = 0;
    int timeouts_ = 0;
    int overlaps_ = 0;
    int most_holders_ = 0;
    int users_ = 0;
    Duration in_use_since_{0};
    Duration time_in_use_{0};
    Duration last_use_{0};
};

}  // namespace kunci::comparison
