// How a lock passes between processes that wait for it. See --help.
#include "beside.hpp"
#include "contests.hpp"
#include "judge.hpp"
#include "one_core.hpp"
#include "program.hpp"
#include "server_cost.hpp"
#include "support/built_file.hpp"
#include "support/redis_server.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <functional>
#include <iomanip>
#include <iostream>
#include <span>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_handoff [--quick] [--beside NAME=COMMAND]...

How a lock passes between contenders. Each is a process with one client, and holds the lock for 2 ms. All
processes and servers run on one core. The tables show:

1. The hand-over, from just before a release to the return of the next owner's acquire. The previous owner
   waits again as soon as there is a new one. A ping is the median of a bare PING in the same run. The
   aim is 15 of them at the median.
2. The commands that clients send for each of these acquisitions. Calls inside scripts do not count.
3. The hand-over through a relay with a delay. The hold is three round trips longer there.
4. How the turns are shared if everybody asks again right after a release. Use is the acquisitions a second
   over 1/hold. The commands on the first server include those in scripts. The aim is 25.
5. The longest hand-over after waiters were killed or frozen.

"By hand" runs kunci's scripts with hiredis on one thread. "Without the claim" is no lock: it stops at the
message, and so shows the least that any hand-over can cost. Neither leaves the lock free for clients that
do not queue, as kunci does for 57 ms about once a second.

The bounds are for kunci on one server. The result is 1 if one is missed; on a busy machine that may be the
machine. --quick only shows that everything runs.

--beside adds another client to the first four tables. COMMAND starts a contender: see take_turns.hpp.

It starts redis-servers of its own.
)";

namespace bound {
// A hand-over is a release, a message and a claim. On one core, the first two alone take seven pings or more.
// A ping varies by half from one row to the next, so the same hand-over takes 18 pings or 30.
constexpr double p50_in_pings = 40;
constexpr double p99_in_pings = 150;
constexpr double p50_in_round_trips = 2.2;  // through the relay
constexpr double commands = 3;              // a gap adds about seven in 400 turns, which the rounding hides
constexpr double fewest_over_most = 0.8;
constexpr double use = 0.56;                              // 0.6, less the 6 % for gaps
constexpr double ms_of_gap = 57;                          // one can fall on any hand-over
constexpr double ms_after_kill = ms_of_gap + 100;         // far below any TTL, and above the machine's noise
constexpr double ms_after_freeze = 1000 + ms_after_kill;  // a frozen waiter may cost a second
}  // namespace bound

using Counts = std::vector<std::size_t>;

struct Scale {
    Counts waiters{1, 8, 32, 128};
    Counts waiters_far_away{1, 8};
    std::size_t waiters_of_redlock = 8;
    Length length{.turns = 1000, .time = 4s};
    std::chrono::milliseconds round_trip = 10ms;  ///< Of the relay.
    std::size_t contenders_for_turns = 33;
    std::chrono::milliseconds time_for_turns = 10s;
    std::size_t waiters_with_victims = 16;
    std::chrono::milliseconds wait_before_harm = 500ms;
};

Scale quick_scale() {
    return {.waiters = {1},
            .waiters_far_away = {1},
            .waiters_of_redlock = 1,
            .length = {.turns = 2, .time = 50ms},
            .round_trip = 2ms,
            .contenders_for_turns = 3,
            .time_for_turns = 40ms,
            .waiters_with_victims = 4,
            .wait_before_harm = 20ms};
}

/// An entrant, and the rows that it gets.
struct Entry {
    Entrant entrant;
    Counts waiters;
    Counts waiters_far_away;
    std::size_t contenders_for_turns = 0;
    bool has_bounds = false;
};

/// The first is kunci on one server.
std::vector<Entry> entries(std::span<const test::RedisServer> servers, const Scale& scale,
                           const std::vector<Beside>& peers) {
    const std::string kunci = "'" + test::built_file(KUNCI_CONTENDER) + "'";
    const std::string by_hand = "'" + test::built_file(KUNCI_CONTENDER_BY_HAND) + "'";
    const auto on_one = [&](std::string_view name, std::string_view command, bool has_bounds) {
        return Entry{{name, std::string{command}, servers.first(1)},
                     scale.waiters,
                     scale.waiters_far_away,
                     scale.contenders_for_turns,
                     has_bounds};
    };
    const std::size_t few = scale.waiters_of_redlock;
    std::vector all{on_one("kunci", kunci, true),
                    Entry{{"kunci, three servers", kunci, servers}, {few}, {few}, few + 1},
                    on_one("by hand", by_hand + " claim", false),
                    on_one("by hand, without the claim", by_hand + " message", false)};
    for (const Beside& each : peers) all.push_back(on_one(each.name, each.command, false));
    return all;
}

std::string rounded(double value, int decimals) {
    std::ostringstream text;
    text << std::fixed << std::setprecision(decimals) << value;
    return text.str();
}

/// Prints the tables, and judges what stands in them.
class Report {
  public:
    Report(const Scale& scale, const std::vector<Entry>& entries) : scale_{scale}, entries_{entries} {}

    bool print() {
        print_nearby();
        print_far_away();
        print_shares();
        print_victims();
        return judge_.all_kept();
    }

  private:
    // Each gives three cells: the value, its bound and the verdict. The value is judged as it is printed.
    std::string at_most(const Entry& entry, double value, double most, int decimals) {
        const std::string shown = rounded(value, decimals);
        return shown + verdict(entry, most, std::stod(shown) <= most);
    }
    std::string at_least(const Entry& entry, double value, double least) {
        const std::string shown = rounded(value, 2);
        return shown + verdict(entry, least, std::stod(shown) >= least);
    }
    std::string verdict(const Entry& entry, double limit, bool kept) {
        if (!entry.has_bounds) return " | |";
        std::ostringstream cells;
        cells << " | " << limit << " | " << judge_.judge(kept);
        return cells.str();
    }

    static std::string row_start(const Entry& entry, std::size_t count) {
        return "| " + std::string{entry.entrant.name} + " | " + std::to_string(count) + " | ";
    }
    static std::string cells(const HandOvers& times) {
        return std::to_string(times.count) + " | " + rounded(times.p50, 0) + " | " + rounded(times.p99, 0) +
               " | " + rounded(times.ping, 1) + " | ";
    }

    void print_nearby() {
        std::cout << "Hand-over.\n\n"
                     "| | waiters | hand-overs | p50, us | p99, us | ping, us | p50, pings | bound | "
                     "| p99, pings | bound | |\n|---|---|---|---|---|---|---|---|---|---|---|---|\n";
        std::string commands;
        for (const Entry& entry : entries_) {
            for (const std::size_t waiters : entry.waiters) {
                const Nearby result = contest_nearby(entry.entrant, waiters, scale_.length);
                print_row(entry, waiters, result.hand_overs);
                commands +=
                    row_start(entry, waiters) + at_most(entry, result.commands, bound::commands, 1) + " |\n";
            }
        }
        std::cout << "\nCommands for each acquisition.\n\n"
                     "| | waiters | commands | bound | |\n|---|---|---|---|---|\n"
                  << commands;
    }

    void print_row(const Entry& entry, std::size_t waiters, const HandOvers& times) {
        std::cout << row_start(entry, waiters) << cells(times)
                  << at_most(entry, times.p50 / times.ping, bound::p50_in_pings, 1) << " | "
                  << at_most(entry, times.p99 / times.ping, bound::p99_in_pings, 1) << " |\n"
                  << std::flush;
    }

    void print_far_away() {
        std::cout
            << "\nHand-over through a relay that adds " << scale_.round_trip.count()
            << " ms to a round trip.\n\n"
               "| | waiters | hand-overs | p50, us | p99, us | round trip, us | p50, round trips | bound | "
               "| p99, round trips |\n|---|---|---|---|---|---|---|---|---|---|\n";
        for (const Entry& entry : entries_) {
            for (const std::size_t waiters : entry.waiters_far_away) {
                const HandOvers times =
                    contest_far_away(entry.entrant, waiters, scale_.round_trip, scale_.length);
                std::cout << row_start(entry, waiters) << cells(times)
                          << at_most(entry, times.p50 / times.ping, bound::p50_in_round_trips, 2) << " | "
                          << rounded(times.p99 / times.ping, 2) << " |\n"
                          << std::flush;
            }
        }
    }

    void print_shares() {
        std::cout << "\nTurns in " << scale_.time_for_turns.count()
                  << " ms.\n\n"
                     "| | contenders | fewest | most | fewest over most | bound | | Jain's index | use | "
                     "bound | | server's commands for a turn |\n"
                     "|---|---|---|---|---|---|---|---|---|---|---|---|\n";
        const auto possible = static_cast<double>(scale_.time_for_turns / usual_hold);
        for (const Entry& entry : entries_) {
            const ServerCost before{entry.entrant.servers.front()};
            const Shares shares =
                contest_for_turns(entry.entrant, entry.contenders_for_turns, scale_.time_for_turns);
            std::cout << row_start(entry, entry.contenders_for_turns) << shares.fewest() << " | "
                      << shares.most() << " | "
                      << at_least(entry, shares.fewest() / shares.most(), bound::fewest_over_most) << " | "
                      << rounded(shares.jain(), 2) << " | "
                      << at_least(entry, shares.total() / possible, bound::use) << " | "
                      << rounded((ServerCost{entry.entrant.servers.front()}.commands - before.commands) /
                                     shares.total(),
                                 1)
                      << " |\n"
                      << std::flush;
        }
    }

    void print_victims() {
        const std::size_t waiters = scale_.waiters_with_victims;
        std::cout << "\nThe longest hand-over with waiters in trouble.\n\n| of " << waiters
                  << " waiters | ms | bound | |\n|---|---|---|---|\n";
        print_victims("half are killed", bound::ms_after_kill, [&](Contenders& contenders) {
            for (std::size_t i = 0; i < waiters; i += 2) contenders.kill(i);
        });
        print_victims("one is frozen", bound::ms_after_freeze,
                      [&](Contenders& contenders) { contenders.freeze(waiters / 2); });
    }

    void print_victims(std::string_view what, double most, const std::function<void(Contenders&)>& harm) {
        const Entry& kunci = entries_.front();
        const double longest =
            contest_with_victims(kunci.entrant, scale_.waiters_with_victims, scale_.wait_before_harm, harm);
        std::cout << "| " << what << " | " << at_most(kunci, longest / 1000, most, 1) << " |\n" << std::flush;
    }

    const Scale& scale_;
    const std::vector<Entry>& entries_;
    Judge judge_;
};

bool measure(bool quick, const Arguments& others) {
    const auto peers = parse_beside(others);
    stay_on_one_core();
    const std::array<test::RedisServer, 3> servers;
    const Scale scale = quick ? quick_scale() : Scale{};
    return Report{scale, entries(servers, scale, peers)}.print();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_handoff", usage, {argv + 1, argv + argc}, measure);
}
