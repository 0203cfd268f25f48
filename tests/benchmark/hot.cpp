// Many threads on one lock. See --help.
#include "beside.hpp"
#include "command_count.hpp"
#include "contenders.hpp"
#include "judge.hpp"
#include "program.hpp"
#include "runs.hpp"
#include "support/built_file.hpp"
#include "support/child_process.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "take_turns.hpp"
#include "turns.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <iomanip>
#include <iostream>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;
using std::chrono::nanoseconds;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_hot [--quick] [--beside NAME=COMMAND]...

The threads of several processes take turns on one lock. Each holds it for 1 ms, and asks again at once. A relay adds
to the round trip. The figures are medians of three rounds, in which the locks alternate. Requests are counted in a
round of their own, because counting slows the server down.

BatchMutex, DistributedMutex  one for each process, with default options
spin                          SET NX, and 1 ms of sleep after a refusal; a connection for each thread
mutex and spin                the same behind a std::mutex for each process
publish                       a release publishes, which wakes one thread of each process

The bounds are for BatchMutex. Its turns count against the best lock that is not kunci's. The result is 1 if a bound is
missed. Two holders at once are an error. --quick only shows that everything runs.

--beside adds another client. COMMAND starts a contender: see hot_turns.hpp.

It starts a redis-server of its own.
)";

constexpr nanoseconds hold = 1ms;
constexpr double most_requests = 1;
constexpr double least_evenness = 0.8;

struct Case {
    std::size_t processes;
    std::size_t threads;
    std::chrono::milliseconds round_trip;
    std::optional<double> least_gain = std::nullopt;  ///< Without it, the case has no bounds.
};

struct Entrant {
    std::string name;
    std::string command;  ///< For the shell.
    Runs turns_a_second = {};
    Runs evenness = {};  ///< The fewest turns of a thread over the most.
    Runs p99_ms = {};
    double requests = 0;  ///< For each turn.
};

/// One run of one lock.
class Contest {
  public:
    /// Returns when each thread is connected.
    Contest(const Case& shape, const Entrant& entrant, const test::RedisServer& server)
        : shape_{shape}, relay_{server.port()} {
        const std::string key = "hot:" + std::to_string(monotonic_now().count());
        const std::vector<std::string> line = contender_line(
            entrant.command,
            {std::to_string(shape.threads), key, shape.round_trip == 0ms ? server.url() : relay_.url()});
        while (contenders_.size() < shape.processes) {
            if (contenders_.emplace_back(line, test::ChildSettings{.piped = true}).read_line(1min) != "ready")
                throw std::runtime_error(entrant.name + " does not get ready");
        }
        relay_.delay(test::Relay::Way::to_server, shape.round_trip, shape.round_trip);
    }

    /// Calls `count` around the time that is measured. That begins a tenth late, when all threads have started.
    void run(nanoseconds time, const auto& count) {
        const nanoseconds until = monotonic_now() + time + time / 5;
        for (test::ChildProcess& each : contenders_)
            each.write_line(std::to_string(hold.count()) + ' ' + std::to_string(until.count()));
        std::this_thread::sleep_for(time / 10);
        count([&] {
            begin_ = monotonic_now();
            std::this_thread::sleep_for(time);
            end_ = monotonic_now();
        });
        for (std::size_t i = 0; i < contenders_.size(); ++i) read_turns(i);
        std::ranges::sort(turns_, {}, &Turn::got);
        static_cast<void>(hand_overs(turns_, begin_, end_));  // throws for two holders
    }

    [[nodiscard]] Shares shares() const { return {turns_, shape_.processes * shape_.threads, begin_, end_}; }
    [[nodiscard]] double turns_a_second() const {
        return a_second(static_cast<std::size_t>(shares().total()), end_ - begin_);
    }
    [[nodiscard]] double p99_ms() const { return waits_ms_.empty() ? 0 : percentile(waits_ms_, 99); }

  private:
    void read_turns(std::size_t process) {
        for (std::string line; (line = contenders_[process].read_line(1min)) != "done";) {
            std::size_t thread = 0;
            std::int64_t asked = 0;
            std::int64_t got = 0;
            std::int64_t gave = 0;
            if (!(std::istringstream{line} >> thread >> asked >> got >> gave))
                throw std::runtime_error("a contender says: " + line);
            turns_.push_back({process * shape_.threads + thread, nanoseconds{got}, nanoseconds{gave}});
            if (got >= begin_.count() && asked < end_.count())
                waits_ms_.push_back(static_cast<double>(got - asked) / 1e6);
        }
    }

    const Case shape_;
    test::Relay relay_;
    std::deque<test::ChildProcess> contenders_;
    nanoseconds begin_{};
    nanoseconds end_{};
    Turns turns_;
    std::vector<double> waits_ms_;
};

/// kunci's two come first.
std::vector<Entrant> entrants(const std::vector<Beside>& peers) {
    const std::string program = "'" + test::built_file(KUNCI_HOT_CONTENDER) + "' ";
    std::vector<Entrant> all{{"BatchMutex", program + "batch"},
                             {"DistributedMutex", program + "plain"},
                             {"spin", program + "spin"},
                             {"mutex and spin", program + "mutex"},
                             {"publish", program + "publish"}};
    for (const Beside& each : peers) all.push_back({std::string{each.name}, std::string{each.command}});
    return all;
}

void time_round(const Case& shape, Entrant& entrant, const test::RedisServer& server, nanoseconds time) {
    Contest contest{shape, entrant, server};
    contest.run(time, [](const auto& measured) { measured(); });
    entrant.turns_a_second.add(contest.turns_a_second());
    entrant.evenness.add(contest.shares().fewest() / contest.shares().most());
    entrant.p99_ms.add(contest.p99_ms());
}

void count_requests(const Case& shape, Entrant& entrant, const test::RedisServer& server, nanoseconds time) {
    Contest contest{shape, entrant, server};
    std::size_t requests = 0;
    contest.run(time, [&](const auto& measured) { requests = count_commands({&server, 1}, measured); });
    entrant.requests = static_cast<double>(requests) / contest.shares().total();
}

void print(const Case& shape, const std::vector<Entrant>& all, Judge& judge) {
    double best = 0;
    for (std::size_t i = 2; i < all.size(); ++i) best = std::max(best, all[i].turns_a_second.median());
    for (const Entrant& each : all) {
        const double gain = each.turns_a_second.median() / best;
        std::cout << std::fixed << "| " << shape.processes << " x " << shape.threads << " | "
                  << shape.round_trip.count() << " | " << each.name << " | " << std::setprecision(0)
                  << each.turns_a_second.median() << " | " << each.p99_ms.median() << " | "
                  << std::setprecision(2) << gain << " | " << each.requests << " | " << each.evenness.median()
                  << " | ";
        if (&each == &all.front() && shape.least_gain) {
            std::cout << *shape.least_gain << ", " << most_requests << ", " << least_evenness << ": "
                      << judge.judge(gain >= *shape.least_gain && each.requests < most_requests &&
                                     each.evenness.median() >= least_evenness);
        }
        std::cout << " |" << std::endl;
    }
}

bool measure(bool quick, const Arguments& others) {
    const std::vector<Beside> peers = parse_beside(others);
    const std::vector<Case> cases =
        quick ? std::vector<Case>{{2, 2, 1ms, 1.5}}
              : std::vector<Case>{
                    {4, 8, 0ms, 0.9}, {4, 8, 1ms, 1.5}, {4, 8, 10ms, 2.5}, {1, 16, 10ms, 2.5}, {16, 1, 1ms}};
    const nanoseconds time = quick ? 50ms : 3s;
    const test::RedisServer server;
    Judge judge;
    std::cout << "| processes x threads | round trip, ms | lock | turns a second | p99 of a wait, ms | turns "
                 "over the best "
                 "other | requests a turn | fewest turns over most | bounds of these three |\n"
                 "|---|---|---|---|---|---|---|---|---|\n";
    for (const Case& shape : cases) {
        std::vector<Entrant> all = entrants(peers);
        for (int round = 0; round < (quick ? 1 : 3); ++round) {
            for (Entrant& each : all) time_round(shape, each, server, time);
        }
        for (Entrant& each : all) count_requests(shape, each, server, time / 3);
        print(shape, all, judge);
    }
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_hot", usage, {argv + 1, argv + argc}, measure);
}
