// What the changes of a cluster cost the clients, and what a cluster URL costs one thread. See --help.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "cycle_times.hpp"
#include "judge.hpp"
#include "one_core.hpp"
#include "program.hpp"
#include "runs.hpp"
#include "server.hpp"
#include "support/cluster_load.hpp"
#include "times.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <deque>
#include <iomanip>
#include <iostream>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;
using namespace test::failover;
using test::Cluster;
using test::ClusterNode;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_cluster [--quick] [TEXT]

A real cluster of three masters with a replica each, and a node timeout of 1 s, replaces a master or moves its slots.
Three clients each take a new lock every 10 ms, keep it, and try those of the others. Three more take turns on one busy
lock on that master. Each figure is the median of three runs; times are in seconds:

  change       from its start until all nodes agree
  no lock      the longest time in which a client got no new lock
  two holders  the longest time in which two clients held the same lock
  told         from the end of the change until the last of the three clients knew of its losses
  busy lock    the longest time between two turns; it has no bound
  lost         the number of locks that the three clients lost; a kill may take the newest one of each
  wrong        locks lost though the replicas had them, losses not reported, and failed calls; the worst of three

The row "atomic migration" needs Valkey 9 or Redis 8.4: name its server in KUNCI_TEST_REDIS_SERVER.

The second table keeps one slot half moved for 7 s, and gives the longest pause of a lock in it. The third compares one
thread's lock over a cluster URL with the same over redis://, with client and servers on one core. Its bound is for the
ratio to a single server. The ratio to the same node under redis:// is kunci's share of that.

TEXT selects the rows of the first table that contain it, the second table by "half", or the third by "lone". --quick
only shows that the third table runs; the tests run the clients of the others.
)";

enum class Cause { by_hand, reshard, atomic_migration, kill };

struct Case {
    std::string_view name;
    Cause cause;
    double no_lock;  ///< The bound in seconds.
    double lost;     ///< The bound.
};

constexpr std::array cases{Case{"CLUSTER FAILOVER", Cause::by_hand, 0.3, 0},
                           Case{"reshard of 5461 slots", Cause::reshard, 0.3, 0},
                           Case{"atomic migration of 5461 slots", Cause::atomic_migration, 0.3, 0},
                           Case{"master killed", Cause::kill, 4.0, 3}};
/// The nodes work in steps of a second. Without the delays, each change would hit the same phase.
constexpr std::array delays{0ms, 333ms, 667ms};
constexpr auto step = 10ms;

const test::ClusterSettings settings{.masters = 3, .replicas = 1, .node_timeout = 1s};

double seconds(Span time) {
    return std::chrono::duration<double>{time}.count();
}

struct Figures {
    Runs change, no_lock, two_holders, told, busy_lock, lost, wrong;
};

/// Returns 5461 slots of the first master that has `slot`. They include it.
test::Slots third_with(int slot) {
    constexpr int size = test::Slots::count / 3;
    const int first = std::min(slot / size, 2) * size;
    return {first, first + size - 1};
}

/// Returns false if the server cannot do it.
bool cause_change(Cluster& cluster, Cause cause) {
    const int slot = test::slot_of_key("lock:busy");
    ClusterNode& master = cluster.master_of_slot(slot);
    const ClusterNode& other = cluster.master_beside(master);
    if (cause == Cause::by_hand) {
        // Not `fail_over`: its CLUSTER MEET breaks links of the bus, which loses messages for the waiters.
        cluster.replica_of(master).require({"CLUSTER", "FAILOVER"});
        cluster.await_master_after(master, slot);
    }
    if (cause == Cause::reshard) cluster.reshard(third_with(slot), other);
    if (cause == Cause::kill) {
        master.kill();
        cluster.await_master_after(master, slot);
    }
    return cause != Cause::atomic_migration || cluster.migrate_atomically(third_with(slot), other);
}

bool run_once(Cause cause, std::chrono::milliseconds delay, Figures& figures) {
    Cluster cluster{settings};
    Contest contest{cluster.url(), step, 3s};
    Load load = load_on(cluster, step);
    test::let_pass(delay);
    const Instant begun = now();
    if (!cause_change(cluster, cause)) return false;
    const Change change = changed(cluster);
    figures.busy_lock.add(seconds(contest.finish()));
    const Seen seen = load.finish(change);

    figures.change.add(seconds(change.at - begun));
    figures.no_lock.add(seconds(seen.gap));
    figures.two_holders.add(seconds(seen.held_by_two));
    figures.told.add(seconds(seen.told));
    figures.lost.add(static_cast<double>(seen.lost));
    figures.wrong.add(static_cast<double>(seen.wrong + seen.errors));
    return true;
}

void measure(const Case& subject, Judge& judge) {
    Figures all;
    std::cout << "| " << subject.name << std::setprecision(3);
    if (!std::ranges::all_of(delays, [&](auto delay) { return run_once(subject.cause, delay, all); })) {
        std::cout << " | | | | | | | | | needs Valkey 9 or Redis 8.4 |\n";
        return;
    }
    const bool kept = all.no_lock.median() <= subject.no_lock && all.lost.most() <= subject.lost &&
                      (subject.lost > 0 || all.two_holders.most() == 0) && all.wrong.most() == 0;
    for (const Runs* each : {&all.change, &all.no_lock, &all.two_holders, &all.told, &all.busy_lock})
        std::cout << " | " << each->median();
    std::cout << std::setprecision(0) << " | " << all.lost.median() << " | " << all.wrong.most() << " | "
              << std::setprecision(1) << subject.no_lock << std::setprecision(0) << ", " << subject.lost
              << " | " << judge.judge(kept) << " |\n"
              << std::flush;
}

void measure_changes(std::string_view text, Judge& judge) {
    const auto is_wanted = [&](const Case& each) { return each.name.find(text) != std::string_view::npos; };
    if (std::ranges::none_of(cases, is_wanted))
        throw std::invalid_argument("no row has: " + std::string{text});
    std::cout << "| | change | no lock | two holders | told | busy lock | lost | wrong | bounds: no lock, "
                 "lost | |\n"
                 "|---|---|---|---|---|---|---|---|---|---|\n";
    for (const Case& each : cases) {
        if (is_wanted(each)) measure(each, judge);
    }
    std::cout << '\n';
}

/// One kind of lock in a half-moved slot.
struct Use {
    std::string_view name;
    bool fencing;
    int clients;
    double bound;  ///< Of the longest pause, in seconds.
    Runs pause = {};
    Runs wrong = {};
};

/// The counters of the fenced locks stay at the source for the first half of the time.
void keep_slot_half_moved(std::array<Use, 4>& uses) {
    Cluster cluster{settings};
    const int slot = test::slot_of_key("t");
    const auto name_of = [](const Use& use) { return "{t}" + std::string{use.name}; };
    std::deque<Turns> all;
    for (const Use& each : uses)
        all.emplace_back(cluster.url(), name_of(each), each.fencing, step, each.clients);
    cluster.open_slot(slot, cluster.master_beside(cluster.master_of_slot(slot)));
    test::let_pass(3500ms);
    for (const Use& each : uses) cluster.move_key("fence::lock:" + name_of(each));
    test::let_pass(3500ms);
    cluster.close_slot(slot);
    for (std::size_t i = 0; i < uses.size(); ++i) {
        const Turns::Result result = all[i].finish();
        uses.at(i).pause.add(seconds(result.gap));
        uses.at(i).wrong.add(static_cast<double>(result.wrong.size()));
    }
}

void measure_half_moved_slot(Judge& judge) {
    std::array uses{Use{"plain", false, 1, 0.3}, Use{"plain, three clients", false, 3, 0.3},
                    Use{"fenced", true, 1, 0.5}, Use{"fenced, three clients", true, 3, 0.5}};
    for (int i = 0; i < 3; ++i) keep_slot_half_moved(uses);
    std::cout << "| a slot half moved for 7 s | longest pause | wrong | bound | |\n|---|---|---|---|---|\n";
    for (const Use& each : uses) {
        std::cout << "| " << each.name << " | " << std::setprecision(3) << each.pause.median() << " | "
                  << std::setprecision(0) << each.wrong.most() << " | " << std::setprecision(1) << each.bound
                  << " | " << judge.judge(each.pause.median() <= each.bound && each.wrong.most() == 0)
                  << " |\n";
    }
    std::cout << '\n' << std::flush;
}

/// Returns the median time to take a free lock and give it back, in microseconds.
double time_cycles(test::Locks& locks, const std::string& name, int cycles) {
    TimesInUs times;
    for (int i = 0; i < cycles; ++i) {
        times.measure([&] {
            if (!locks.release(locks.acquire(name))) throw std::runtime_error(name + " was not ours");
        });
    }
    return times.p50();
}

void measure_lone(const Scale& scale, Judge& judge) {
    constexpr double bound = 1.2;
    stay_on_one_core();
    const test::RedisServer single;
    const Cluster cluster({.masters = 3});
    const std::string name = cluster.key_of_second();
    std::array clients{test::client(single, patient), test::client(cluster.second(), patient),
                       test::client(cluster.url(), patient)};
    std::array<Runs, 3> runs;
    for (test::Locks& each : clients) time_cycles(each, name, scale.cycles / 10);  // connects
    for (int round = 0; round < scale.runs; ++round) {
        for (std::size_t i = 0; i < runs.size(); ++i)
            runs.at(i).add(time_cycles(clients.at(i), name, scale.cycles));
    }
    const auto& [alone, node, routed] = runs;
    std::cout
        << std::setprecision(3)
        << "| microseconds for a lock | median | min | max | to a single server | to the node | bound | |\n"
           "|---|---|---|---|---|---|---|---|\n"
        << "| redis://, a single server | " << alone << " | | | | |\n"
        << "| redis://, a node of the cluster | " << node << " | " << node.ratio_to(alone) << " | | | |\n"
        << "| redis+cluster:// | " << routed << " | " << routed.ratio_to(alone) << " | "
        << routed.ratio_to(node) << " | " << bound << " | " << judge.judge(routed.ratio_to(alone) <= bound)
        << " |\n";
}

bool measure_all(bool quick, const Arguments& others) {
    if (others.size() > 1) throw std::invalid_argument("unknown argument: " + std::string{others[1]});
    const std::string_view all_or_one = others.empty() ? "" : others[0];
    const std::string_view text = quick ? "lone" : all_or_one;
    std::cout << std::fixed;
    Judge judge;
    if (text != "half" && text != "lone") measure_changes(text, judge);
    if (text.empty() || text == "half") measure_half_moved_slot(judge);
    // Last, because it keeps this process on one core.
    if (text.empty() || text == "lone") measure_lone(quick ? Scale{1, 20} : Scale{}, judge);
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_cluster", usage, {argv + 1, argv + argc}, measure_all);
}
