#pragma once

#include "history.hpp"
#include "schedule.hpp"
#include "support/sentinel_group.hpp"
#include "watched_group.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::campaign {

/// Causes one failover after the other, and repairs the group in between. During two out of three, one
/// sentinel is dead or hangs. The seed alone decides the faults.
class FailoverSchedule : protected Schedule {
  public:
    FailoverSchedule(WatchedGroup& watched, std::uint64_t seed)
        : Schedule{seed}, watched_{watched}, group_{watched.group()} {}

    [[nodiscard]] std::vector<Injected> run(std::chrono::milliseconds time) {
        const auto end = std::chrono::steady_clock::now() + time;
        // The first one loses the most locks, so even the shortest run has it.
        std::array causes{&FailoverSchedule::fail_over_to_lagging_replica,
                          &FailoverSchedule::fail_over_by_hand, &FailoverSchedule::kill_master,
                          &FailoverSchedule::hang_master, &FailoverSchedule::kill_master_ahead_of_replicas};
        std::shuffle(causes.begin() + 1, causes.end(), random());
        for (std::size_t round = 0; round == 0 || std::chrono::steady_clock::now() < end; ++round) {
            await_repair();
            pass(200, 600);
            troubled_sentinel_ = random()() % size;
            play_round(causes.at(round % causes.size()), troubled_sentinel_);
            demote_old_master();
        }
        return injected();
    }

  protected:
    /// Returns its name, once there is a new master.
    using Cause = std::string_view (FailoverSchedule::*)();

    /// Has one failover while something is wrong with the sentinel of that number.
    virtual void play_round(Cause cause, std::size_t troubled) {
        test::Sentinel& sentinel = group_.sentinel(troubled);
        const std::string name = "sentinel " + std::to_string(troubled);
        const std::int64_t from = now();
        const std::uint64_t trouble = random()() % 3;
        if (trouble == 1) sentinel.kill();
        if (trouble == 2) sentinel.pause();
        fail_over(cause);
        // Either way it comes back with the old master in mind.
        if (trouble == 1) sentinel.restart();
        if (trouble == 2) sentinel.resume();
        if (trouble != 0) note_fault(name + (trouble == 1 ? " killed" : " stopped"), from);
    }

    void fail_over(Cause cause) {
        const std::int64_t from = now();
        old_master_ = watched_.master();
        watched_.expect_failover();
        const std::string_view fault = (this->*cause)();
        note_fault(std::string{fault} + ", server " + std::to_string(old_master_), from);
    }

  private:
    static constexpr std::size_t size = test::SentinelGroup::size;

    // ---- the causes of a failover ----

    std::string_view fail_over_by_hand() {
        group_.start_failover((troubled_sentinel_ + 1) % size);
        await_switch();
        return "SENTINEL FAILOVER";
    }

    std::string_view fail_over_to_lagging_replica() {
        cut_off_replicas();
        fail_over_by_hand();
        set_password_for_master("");
        return "the replicas cut off, then SENTINEL FAILOVER";
    }

    std::string_view kill_master() {
        old_master().kill();
        await_switch();
        old_master().restart();
        return "the master killed";
    }

    std::string_view kill_master_ahead_of_replicas() {
        cut_off_replicas();
        old_master().kill();
        set_password_for_master("");
        await_switch();
        old_master().restart();
        return "the replicas cut off, then the master killed";
    }

    std::string_view hang_master() {
        old_master().pause();
        await_switch();
        old_master().resume();
        return "the master stopped";
    }

    /// With a wrong password, the replicas cannot connect again. So they miss the next locks.
    void cut_off_replicas() {
        set_password_for_master("wrong");
        old_master().command({"CLIENT", "KILL", "TYPE", "replica"});
        pass(1000, 2000);
    }

    void set_password_for_master(std::string_view password) {
        for (std::size_t i = 0; i < size; ++i) {
            if (i != old_master_) group_.server(i).command({"CONFIG", "SET", "masterauth", password});
        }
    }

    /// The fault lasts beyond the switch, so that its end does not help a client that is late.
    void await_switch() {
        await("a failover", [this] { return watched_.master() != old_master_; });
        pass(600, 1000);
    }

    // ---- the repair ----

    // The sentinels would take another eight seconds for it.
    void demote_old_master() {
        pass(0, 300);
        const std::size_t master = watched_.master();
        if (master == old_master_) return;
        old_master().command({"REPLICAOF", "127.0.0.1", std::to_string(group_.server(master).port())});
    }

    void await_repair() {
        for (std::size_t i = 0; i < size; ++i) {
            test::Sentinel& sentinel = group_.sentinel(i);
            // After standing still for 2 s, a sentinel would do nothing for 30 s.
            if (sentinel.command({"INFO"}).text().find("sentinel_tilt:1") != std::string::npos)
                sentinel.restart();
            sentinel.command({"SENTINEL", "DEBUG", "INFO-PERIOD", "500"});  // instead of 10 s
        }
        for (std::size_t i = 0; i < size; ++i) {
            await("the sentinels agree",
                  [&] { return &group_.master(i) == &group_.server(watched_.master()); });
        }
        group_.await_ready();
        for (std::size_t i = 0; i < size; ++i) await_record(group_.server(i));
    }

    [[nodiscard]] test::RedisServer& old_master() { return group_.server(old_master_); }

    WatchedGroup& watched_;
    test::SentinelGroup& group_;
    std::size_t old_master_ = 0;
    std::size_t troubled_sentinel_ = 0;
};

}  // namespace kunci::campaign
