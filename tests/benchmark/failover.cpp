// What a failover costs the clients, and what it costs to wait for replicas. See --help.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "judge.hpp"
#include "program.hpp"
#include "runs.hpp"
#include "server.hpp"
#include "support/failover_load.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <future>
#include <iomanip>
#include <iostream>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;
using namespace test::failover;
using test::SentinelGroup;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_failover [--quick] [TEXT]

Real sentinels replace a master that is killed, hangs, or is switched by hand. Three clients each take a new lock every
10 ms, keep it, and try those of the others. Three more take turns on one busy lock with a ttl of 3 s. An idle one holds
a lock that the replicas lack. Each figure is the median of three failovers, in seconds:

  switch       from the fault until the first sentinel names the new master
  no lock      the longest time in which a client got no new lock
  two holders  from the switch until the last of the three clients knew of its losses; 0 if they lost nothing
  idle told    from the switch until the idle holder knew of its loss
  busy lock    the longest time between two turns; it has no bound
  lost         the number of locks that the three clients lost
  wrong        locks lost though the replicas had them, losses not reported, and failed calls; the worst of three

The row COORDINATED needs Valkey 9: name its valkey-server in KUNCI_TEST_REDIS_SERVER. The second table shows what
acknowledged_by costs, and has no bounds. TEXT selects the rows that contain it, or the second table by "acknowledged".
--quick only shows that the second table runs; the tests run the clients of the first.
)";

enum class Cause { kill, hang, by_hand, coordinated };
enum class OneSentinel { healthy, dead, hung, lagging };

struct Case {
    std::string_view name;
    Cause fault;
    OneSentinel sentinel;
    double no_lock;      ///< The bound in seconds.
    double two_holders;  ///< The same.
};

constexpr double idle_bound = 0.3;
constexpr std::array cases{Case{"master killed", Cause::kill, OneSentinel::healthy, 3.0, 0},
                           Case{"master killed, a sentinel dead", Cause::kill, OneSentinel::dead, 3.0, 0},
                           Case{"master killed, a sentinel hung", Cause::kill, OneSentinel::hung, 3.0, 0},
                           Case{"master killed, a sentinel lags", Cause::kill, OneSentinel::lagging, 3.0, 0},
                           Case{"master hung for 5 s", Cause::hang, OneSentinel::healthy, 3.5, 0},
                           Case{"by hand", Cause::by_hand, OneSentinel::healthy, 0.3, 0.3},
                           Case{"by hand, a sentinel dead", Cause::by_hand, OneSentinel::dead, 0.3, 0.3},
                           Case{"by hand, a sentinel hung", Cause::by_hand, OneSentinel::hung, 0.3, 0.3},
                           Case{"by hand, a sentinel lags", Cause::by_hand, OneSentinel::lagging, 0.3, 0.3},
                           Case{"by hand, COORDINATED", Cause::coordinated, OneSentinel::healthy, 1.0, 0}};

double seconds(Span time) {
    return std::chrono::duration<double>{time}.count();
}

struct Figures {
    Runs until_switch, no_lock, two_holders, idle_told, busy_lock, lost, wrong;
};

bool can_coordinate() {
    const std::string info = test::RedisServer{}.cli({"INFO", "server"});
    constexpr std::string_view label = "valkey_version:";
    const std::size_t at = info.find(label);
    return at != std::string::npos && std::stoi(info.substr(at + label.size())) >= 9;
}

/// One group for one failover. The sentinel in trouble is the first in the URL.
class Trial {
  public:
    explicit Trial(const Case& subject) : case_{subject} {
        if (case_.sentinel == OneSentinel::lagging)
            lagging_.emplace(lagging_behind(SentinelGroup::name, old_));
    }

    void run(std::chrono::milliseconds delay, Figures& figures) {
        const IdleHolder idle{group_, url()};
        Contest contest{url(), 10ms, 3s};
        Load load{url(), old_, 10ms};
        if (case_.sentinel == OneSentinel::dead) group_.sentinel(2).kill();
        if (case_.sentinel == OneSentinel::hung) group_.sentinel(2).pause();
        test::let_pass(delay);
        const Instant begun = now();
        const std::future<void> fault = cause_fault();
        const test::Switch change = group_.await_switch(old_, asked());
        if (fault.valid()) fault.wait();
        const Seen seen = load.finish(change);
        const bool is_idle_right = idle.missing.is_told() && idle.kept.guard().held();

        figures.until_switch.add(seconds(change.at - begun));
        figures.no_lock.add(seconds(seen.gap));
        figures.two_holders.add(seconds(std::max(seen.told, seen.held_by_two)));
        figures.idle_told.add(seconds(std::min(idle.missing.told_at(), now()) - change.at));
        figures.busy_lock.add(seconds(contest.finish()));
        figures.lost.add(static_cast<double>(seen.lost));
        figures.wrong.add(static_cast<double>(seen.wrong + seen.errors + (is_idle_right ? 0 : 1)));
    }

  private:
    [[nodiscard]] std::string url() {
        const int first = lagging_ ? lagging_->port() : group_.sentinel(2).port();
        return SentinelGroup::url_of({first, group_.sentinel(0).port(), group_.sentinel(1).port()});
    }

    [[nodiscard]] std::vector<std::size_t> asked() const {
        if (case_.sentinel == OneSentinel::healthy) return {0, 1, 2};
        return {0, 1};
    }

    /// Returns the end of a hang, and nothing for any other fault.
    [[nodiscard]] std::future<void> cause_fault() {
        if (case_.fault == Cause::kill) old_.kill();
        if (case_.fault == Cause::by_hand) group_.start_failover();
        if (case_.fault == Cause::coordinated) {
            const Reply reply =
                group_.sentinel(0).command({"SENTINEL", "FAILOVER", SentinelGroup::name, "COORDINATED"});
            if (reply.text() != "OK") throw std::runtime_error("COORDINATED: " + reply.text());
        }
        if (case_.fault != Cause::hang) return {};
        old_.pause();
        return std::async(std::launch::async, [this] {
            test::let_pass(5s);
            old_.resume();
        });
    }

    const Case case_;
    SentinelGroup group_;
    test::RedisServer& old_ = group_.server(0);
    std::optional<test::Sentinel> lagging_;
};

void measure(const Case& subject, Judge& judge) {
    Figures all;
    // Replicas and sentinels work in steps of a second. Without the delays, each fault would hit the same phase.
    for (const auto delay : {0ms, 333ms, 667ms}) Trial{subject}.run(delay, all);
    const bool kept = all.no_lock.median() <= subject.no_lock &&
                      all.two_holders.median() <= subject.two_holders &&
                      all.idle_told.median() <= idle_bound && all.wrong.most() == 0;
    std::cout << "| " << subject.name << std::setprecision(3);
    for (const Runs* each :
         {&all.until_switch, &all.no_lock, &all.two_holders, &all.idle_told, &all.busy_lock})
        std::cout << " | " << each->median();
    std::cout << std::setprecision(0) << " | " << all.lost.median() << " | " << all.wrong.most() << " | "
              << std::setprecision(1) << subject.no_lock << ", " << subject.two_holders << ", " << idle_bound
              << " | " << judge.judge(kept) << " |\n"
              << std::flush;
}

bool measure_failovers(std::string_view text) {
    const auto is_wanted = [&](const Case& each) { return each.name.find(text) != std::string_view::npos; };
    if (std::ranges::none_of(cases, is_wanted))
        throw std::invalid_argument("no row has: " + std::string{text});
    std::cout << "| | switch | no lock | two holders | idle told | busy lock | lost | wrong | bounds | |\n"
                 "|---|---|---|---|---|---|---|---|---|---|\n";
    Judge judge;
    for (const Case& each : cases) {
        if (!is_wanted(each)) continue;
        if (each.fault != Cause::coordinated || can_coordinate()) {
            measure(each, judge);
        } else {
            std::cout << "| " << each.name << " | | | | | | | | | needs Valkey 9 |\n";
        }
    }
    std::cout << '\n';
    return judge.all_kept();
}

/// Returns how many locks a second so many threads take and release, each with a key of its own.
double locks_each_second(test::Locks& locks, int threads, std::chrono::milliseconds time) {
    const Instant begun = now();
    const auto repeat = [&](const std::string& key) {
        long count = 0;
        for (; now() < begun + time; ++count) {
            auto token = locks.acquire(key, {.wait_timeout = 1min});
            if (!locks.release(token)) throw std::runtime_error(key + " was not ours");
        }
        return count;
    };
    std::vector<std::future<long>> crew;
    crew.reserve(static_cast<std::size_t>(threads));
    for (int i = 0; i < threads; ++i)
        crew.push_back(std::async(std::launch::async, repeat, std::to_string(i)));
    long total = 0;
    for (auto& each : crew) total += each.get();
    return static_cast<double>(total) / seconds(now() - begun);
}

void measure_acknowledgement(int rounds, std::chrono::milliseconds time) {
    test::Replicas servers{2};
    std::vector<test::Locks> clients;
    for (const int replicas : {0, 1, 2}) {
        clients.emplace_back(HiredisConnection{servers[0].url(), {.acknowledged_by = replicas}}, patient);
        test::warm_up(clients.back());
    }
    std::cout << "| threads | acknowledged_by | locks/s: median | min | max | to 0 |\n"
                 "|---|---|---|---|---|---|\n";
    for (const int threads : {1, 16}) {
        std::array<Runs, 3> runs;
        for (int round = 0; round < rounds; ++round) {
            for (std::size_t i = 0; i < runs.size(); ++i)
                runs[i].add(locks_each_second(clients[i], threads, time));
        }
        for (std::size_t i = 0; i < runs.size(); ++i) {
            std::cout << "| " << threads << " | " << i << " | " << std::setprecision(0) << runs[i] << " | "
                      << std::setprecision(2) << runs[i].ratio_to(runs[0]) << " |\n";
        }
    }
}

bool measure_all(bool quick, const Arguments& others) {
    if (others.size() > 1) throw std::invalid_argument("unknown argument: " + std::string{others[1]});
    const std::string_view text = others.empty() ? "" : others[0];
    std::cout << std::fixed;
    const bool skips_failovers = quick || text == "acknowledged";
    const bool kept = skips_failovers || measure_failovers(text);
    if (skips_failovers || text.empty()) measure_acknowledgement(quick ? 1 : 5, quick ? 20ms : 500ms);
    return kept;
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_failover", usage, {argv + 1, argv + argc}, measure_all);
}
