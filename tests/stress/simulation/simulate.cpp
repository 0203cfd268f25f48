// Simulates locks in many worlds, and tells which rule does not hold in one of them. See --help.
#include <kunci/testing/simulation.hpp>

#include "stress/simulation/backlog.hpp"
#include "stress/simulation/batches.hpp"
#include "stress/simulation/burst.hpp"
#include "stress/simulation/guards.hpp"
#include "stress/simulation/hot.hpp"
#include "stress/simulation/ledger.hpp"
#include "stress/simulation/lone_caller.hpp"
#include "stress/simulation/scenarios/draw.hpp"
#include "stress/simulation/scenarios/run.hpp"
#include "stress/simulation/scenarios/shrink.hpp"
#include "stress/simulation/sharers.hpp"
#include "stress/simulation/survival.hpp"
#include "stress/simulation/turns.hpp"
#include "stress/simulation/unequal.hpp"
#include "stress/simulation/upkeep.hpp"
#include "support/number_of.hpp"

#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <functional>
#include <iostream>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

constexpr std::string_view usage =
    R"(usage: kunci_simulate [--servers N] [--clients N] [--threads N] [--seed N] [--schedules N | --seconds N]
                      [--storm] [--plain] [--far] [--slewed-clocks] [--long-holds | --short-holds]
                      [--moving-names | --failovers | --wipes | --restarts]
                      [--event-loop] [--own-refresher] [--kinds] [--lock-delay] [--default-ttl] [--no-heartbeat]
                      [--backlog | --batches | --burst | --guards | --hot | --ledger | --lone-caller |
                       --scenarios [--simplest] | --sharers | --survival | --turns | --unequal | --upkeep]
                      [--trace | --digest | --brief]

Simulates clients that contend for a lock while much goes wrong, one schedule for each seed from N on (1), and looks after
each event whether the rules of locks hold. If one does not, prints the seed, the command that replays it, and the simplest
test that shows the same; and exits with 1. If an assertion fails, prints that command too, and aborts.

--servers    1 is a DistributedLock, more a Redlock (1)
--clients    machines, each with a clock of its own (3)
--threads    of each client, that want the lock (1)
--schedules  how many (1000); or for how many --seconds of real time
--storm      in short worlds in which many commands go wrong, without fencing tokens
--plain      without fencing tokens, so that a lock begins with SET
--far        messages take from 10 to 100 ms
--slewed-clocks  clocks run up to 5 % fast or slow, and the allowance for drift is the default
--long-holds  a holder needs several refreshes, and cuts and crashes are more frequent
--short-holds  holds and breaks are so short that waiters claim ahead, without fencing tokens
--moving-names  now and then the name of one server leads to another
--failovers  now and then a replica takes the place of a server, and may lack its latest writes
--wipes      now and then a server loses all its keys, by FLUSHALL or a quick restart
--restarts   all options but the wait are the defaults, and the only fault is that servers restart without their keys
--default-ttl  the ttl and the operation timeout are the defaults, and a hold outlasts several heartbeats
--no-heartbeat  the clients send none
--own-refresher  each guard has a refresher of its own
--kinds      writers, readers and, on one server, holders with a limit of 2 or 3, in shorter breaks
--lock-delay  a key outlives its lease by a second
--event-loop  the clients run the engine of the asynchronous locks, and cancel some waits
--trace      prints all that happens in the first schedule
--digest     prints a number for all that happens in all of them: it is the same wherever this is compiled
--brief      prints only the seed and the rule that does not hold

Other workloads, with further rules:
--backlog    a client of a Redlock takes thousands of locks while a minority is silent, slow or refuses everything
--batches    the threads of a client share a BatchMutex, beside one client that takes guards
--burst      one client has thousands of locks on a server that takes its time, and nothing goes wrong
--guards     each client has guards of many ages and ttls, and servers lose all their keys
--hot        waiters claim ahead, and one gives up, is stuck, or gets a receipt for a key that is gone
--ledger     holders add to a value in a fenced store, and some are paused between read and write
--lone-caller  one client asks for a free lock while many commands go wrong
--sharers    beside readers or a semaphore that never leave the lock free, a writer waits or polls
--survival   a server of a Redlock loses all its keys, under contention or after a stall of another server
--turns      five waiters queue up, and one dies, freezes, gives up or misses a message
--unequal    beside a queue that never empties, a client polls, barges, is slow or needs two keys
--upkeep     one client keeps a lock through short outages
--scenarios  the seed draws the whole workload, and the rules are the promises about time and order; of the flags
             above, only --event-loop counts
--simplest   if the seed's scenario breaks a rule, the simplest one that does so takes its place
)";

enum class Mode { search, trace, digest, brief };

using Simulate = testing::Schedule (*)(const testing::World&, std::uint64_t seed, std::ostream* trace);

template <typename Other>
testing::Schedule simulate_other(const testing::World& world, std::uint64_t seed, std::ostream* trace) {
    return Other{world, seed, trace}.run();
}

testing::Schedule simulate_scenario(const testing::World& world, std::uint64_t seed, std::ostream* trace) {
    return scenarios::Run{scenarios::Draw::of(seed, world.event_loop), seed, trace}.run();
}

testing::Schedule simulate_simplest(const testing::World& world, std::uint64_t seed, std::ostream* trace) {
    const auto simplest = scenarios::Shrink::of(scenarios::Draw::of(seed, world.event_loop), seed);
    return simplest ? scenarios::Run{simplest->scenario, simplest->seed, trace}.run()
                    : simulate_scenario(world, seed, trace);
}

/// The default allowance for drift is so large that it would hide a lease that is too long by some round trips. This
/// one is just enough for the clocks of a `World`.
testing::World world_with_tight_leases() {
    testing::World world;
    world.client.drift_factor = 0.01;
    return world;
}

struct Settings {
    std::string command;  // the program, and the arguments that describe the world
    Simulate simulate = testing::simulate;
    testing::World world = world_with_tight_leases();
    bool mixes_kinds = false;
    std::uint64_t seed = 1;
    std::uint64_t schedules = 1000;
    std::chrono::seconds time{0};
    Mode mode = Mode::search;
};

/// What takes several mishaps with one command is as rare as a coincidence, unless there are many.
void raise_storm(testing::World& world) {
    using namespace std::chrono_literals;
    world.duration = 600ms;
    world.longest_hold = 50ms;
    world.longest_break = 100ms;
    world.longest_latency = 100ms;
    world.lock.ttl = 4s;
    world.lock.fencing = false;
    world.likelihoods.late_request = world.likelihoods.broken_link = world.likelihoods.lost_reply = 0.15;
}

/// A round trip then takes longer than the allowance for drift.
void move_far_away(testing::World& world) {
    world.shortest_latency = std::chrono::milliseconds{10};
    world.longest_latency = std::chrono::milliseconds{100};
}

/// Two clocks then differ by up to 9.9 %, which is just within the default allowance.
void slew_clocks(testing::World& world) {
    world.client.drift_factor = ClientOptions{}.drift_factor;
    world.clock_error = 0.052;
}

/// A hold that is shorter than the TTL outlasts every outage, and never needs its refreshes.
void hold_for_long(testing::World& world) {
    world.longest_hold = 3 * world.lock.ttl.value();
    world.likelihoods.cut = world.likelihoods.crash = 2;
}

/// Such a world has many more commands and uses in a second, so it is short, and fewer uses meet a pause.
void hold_briefly(testing::World& world) {
    using namespace std::chrono_literals;
    world.duration = std::min<Duration>(world.duration, 2s);
    world.longest_hold = 20ms;
    world.longest_break = 5ms;
    world.lock.fencing = false;
    world.likelihoods.pause_in_use /= 20;
    world.likelihoods.pause /= 4;
}

/// The waits are long enough to outlast an outage. A Redlock whose nodes lose data promises no growing tokens.
void prepare_for_failovers(testing::World& world) {
    world.lock.wait_timeout = std::chrono::seconds{3};
    if (world.servers > 1) world.lock.fencing = false;
}

/// With a TTL of 2 s, the regular refreshes leave no room for a heartbeat.
void use_default_ttl(testing::World& world) {
    world.lock.ttl = LockOptions{}.ttl;
    world.client.operation_timeout = ClientOptions{}.operation_timeout;
    world.longest_hold = std::chrono::seconds{6};
}

/// Any other fault could excuse a second holder. The holds are long, so that most restarts meet a holder and a waiter.
void only_restart(testing::World& world) {
    world.lock = {.wait_timeout = std::chrono::seconds{5}};
    world.client = {};
    world.longest_hold = std::chrono::seconds{6};
    world.likelihoods = testing::Likelihoods::none();
    world.likelihoods.empty_restart = 3;
}

/// The breaks are so short that groups form. A Redlock has no limits, and no fencing tokens for readers.
void mix_kinds(testing::World& world) {
    world.longest_break /= 4;
    world.kinds = {{}, {.shared = true}, {.shared = true}};
    if (world.servers > 1) {
        world.lock.fencing = false;
    } else {
        world.kinds.insert(world.kinds.end(), {{.limit = 2}, {.shared = true, .limit = 3}});
    }
}

/// In a run in which nothing happens, every rule holds.
std::uint64_t count_of(std::string_view text) {
    const std::uint64_t count = number_of(text);
    if (count == 0) throw std::invalid_argument("with a count of 0, nothing would be simulated");
    return count;
}

struct Option {
    std::string_view name;
    std::function<void(std::string_view)> set;
    bool has_value = false;
};

std::vector<Option> options_of_world(Settings& settings) {
    testing::World& world = settings.world;
    return {{"--servers", [&](auto n) { world.servers = number_of(n); }, true},
            {"--clients", [&](auto n) { world.clients = number_of(n); }, true},
            {"--threads", [&](auto n) { world.threads = number_of(n); }, true},
            {"--storm", [&](auto) { raise_storm(world); }},
            {"--plain", [&](auto) { world.lock.fencing = false; }},
            {"--far", [&](auto) { move_far_away(world); }},
            {"--slewed-clocks", [&](auto) { slew_clocks(world); }},
            {"--long-holds", [&](auto) { hold_for_long(world); }},
            {"--short-holds", [&](auto) { hold_briefly(world); }},
            {"--moving-names", [&](auto) { world.likelihoods.moved_name = 1; }},
            {"--failovers", [&](auto) { world.likelihoods.failover = 4; }},
            {"--wipes", [&](auto) { world.likelihoods.flush = world.likelihoods.empty_restart = 2; }},
            {"--restarts", [&](auto) { only_restart(world); }},
            {"--default-ttl", [&](auto) { use_default_ttl(world); }},
            {"--no-heartbeat", [&](auto) { world.client.heartbeat = false; }},
            {"--own-refresher", [&](auto) { world.lock.own_refresher = true; }},
            {"--event-loop", [&](auto) { world.event_loop = true; }},
            {"--kinds", [&](auto) { settings.mixes_kinds = true; }},
            {"--lock-delay", [&](auto) { world.lock.lock_delay = std::chrono::seconds{1}; }},
            {"--backlog", [&](auto) { settings.simulate = simulate_other<Backlog>; }},
            {"--batches", [&](auto) { settings.simulate = simulate_other<Batches>; }},
            {"--burst", [&](auto) { settings.simulate = simulate_other<Burst>; }},
            {"--guards", [&](auto) { settings.simulate = simulate_other<Guards>; }},
            {"--hot", [&](auto) { settings.simulate = simulate_other<Hot>; }},
            {"--ledger", [&](auto) { settings.simulate = simulate_other<Ledger>; }},
            {"--lone-caller", [&](auto) { settings.simulate = simulate_other<LoneCaller>; }},
            {"--scenarios", [&](auto) { settings.simulate = simulate_scenario; }},
            {"--simplest", [&](auto) { settings.simulate = simulate_simplest; }},
            {"--sharers", [&](auto) { settings.simulate = simulate_other<Sharers>; }},
            {"--survival", [&](auto) { settings.simulate = simulate_other<Survival>; }},
            {"--turns", [&](auto) { settings.simulate = simulate_other<Turns>; }},
            {"--unequal", [&](auto) { settings.simulate = simulate_other<Unequal>; }},
            {"--upkeep", [&](auto) { settings.simulate = simulate_other<Upkeep>; }}};
}

std::vector<Option> options_of_search(Settings& settings) {
    return {{"--seed", [&](auto n) { settings.seed = number_of(n); }, true},
            {"--schedules", [&](auto n) { settings.schedules = count_of(n); }, true},
            {"--seconds", [&](auto n) { settings.time = std::chrono::seconds{count_of(n)}; }, true},
            {"--trace", [&](auto) { settings.mode = Mode::trace; }},
            {"--digest", [&](auto) { settings.mode = Mode::digest; }},
            {"--brief", [&](auto) { settings.mode = Mode::brief; }}};
}

/// Applies the first option of `arguments`, if it is one of `options`. Returns how many arguments that took.
std::size_t take_option(const std::vector<Option>& options, std::span<const std::string_view> arguments) {
    const auto option = std::ranges::find(options, arguments[0], &Option::name);
    if (option == options.end()) return 0;
    if (option->has_value && arguments.size() == 1)
        throw std::invalid_argument(std::string{option->name} + " needs a value");
    option->set(option->has_value ? arguments[1] : "");
    return option->has_value ? 2 : 1;
}

Settings parse(std::string_view program, std::span<const std::string_view> arguments) {
    Settings settings;
    settings.command = program;
    while (!arguments.empty()) {
        std::size_t taken = take_option(options_of_world(settings), arguments);
        for (const std::string_view each : arguments.first(taken)) settings.command.append(" ").append(each);
        if (taken == 0) taken = take_option(options_of_search(settings), arguments);
        if (taken == 0) throw std::invalid_argument("unknown: " + std::string{arguments[0]} + "; see --help");
        arguments = arguments.subspan(taken);
    }
    if (settings.world.likelihoods.failover > 0) prepare_for_failovers(settings.world);
    // A Redlock whose nodes lose data promises no growing tokens.
    if (settings.world.likelihoods.flush > 0 && settings.world.servers > 1)
        settings.world.lock.fencing = false;
    if (settings.mixes_kinds) mix_kinds(settings.world);
    return settings;
}

std::string how_to_replay(const Settings& settings, std::uint64_t seed) {
    return "\nReplay it with\n    " + settings.command + " --seed " + std::to_string(seed) + " --trace\n\n";
}

/// Prints a text if the program aborts while this exists, as it does after a failed assertion. The text is made
/// beforehand, because a signal handler must not allocate.
class AbortMessage {
  public:
    explicit AbortMessage(std::string text) : text_{std::move(text)} {
        current = &text_;
        previous_ = std::signal(SIGABRT, print);
    }
    AbortMessage(const AbortMessage&) = delete;
    AbortMessage& operator=(const AbortMessage&) = delete;
    ~AbortMessage() {
        std::signal(SIGABRT, previous_);
        current = nullptr;
    }

  private:
    /// `abort` ends the program when this returns.
    static void print(int /*signal*/) {
        const std::string& text = *current;
        [[maybe_unused]] const auto written = ::write(STDERR_FILENO, text.data(), text.size());
    }

    static inline std::atomic<const std::string*> current{nullptr};

    const std::string text_;
    void (*previous_)(int);
};

testing::Schedule run_schedule(const Settings& settings, std::uint64_t seed, std::ostream* trace) {
    const AbortMessage message{"seed " + std::to_string(seed) + ": aborted\n" +
                               how_to_replay(settings, seed)};
    return settings.simulate(settings.world, seed, trace);
}

/// What everybody can compute: FNV-1a (Fowler, Noll, Vo).
std::uint64_t digest(std::string_view text, std::uint64_t before) {
    for (const char c : text) before = (before ^ static_cast<unsigned char>(c)) * 0x100000001B3U;
    return before;
}

void print_digest(const Settings& settings) {
    std::uint64_t sum = 0xCBF29CE484222325U;
    for (std::uint64_t i = 0; i < settings.schedules; ++i) {
        std::stringstream trace;
        static_cast<void>(run_schedule(settings, settings.seed + i, &trace));
        for (std::string line; std::getline(trace, line);) {
            // A reason is only a name, and must be free to change while the digest proves that nothing else has.
            if (line.find(testing::detail::Trace::before_reason) == std::string::npos)
                sum = digest(line + '\n', sum);
        }
    }
    std::cout << std::hex << sum << '\n';
}

void tell(const Settings& settings, std::uint64_t seed, const testing::BrokenRule& broken) {
    std::cout << "seed " << seed << ": " << broken.name << ": " << broken.what << '\n';
    if (settings.mode == Mode::brief) return;
    std::cout << how_to_replay(settings, seed) << std::flush;  // an assertion may end the shrinking
    if (settings.simulate == testing::simulate) {
        if (const auto simplest = testing::shrink(settings.world, seed)) write_as_test(std::cout, *simplest);
    } else if (settings.simulate == simulate_scenario) {
        if (const auto simplest =
                scenarios::Shrink::of(scenarios::Draw::of(seed, settings.world.event_loop), seed))
            std::cout << "With --simplest, it is\n"
                      << simplest->scenario << "and " << simplest->broken.what << '\n';
    }
}

/// Returns true if all rules have held.
bool search(const Settings& settings) {
    const auto start = std::chrono::steady_clock::now();
    const auto has_time = [&](std::uint64_t done) {
        const bool by_time = settings.time > std::chrono::seconds{0};
        return by_time ? std::chrono::steady_clock::now() - start < settings.time : done < settings.schedules;
    };
    testing::Experience all;
    std::size_t mishaps = 0;
    std::uint64_t done = 0;
    for (; has_time(done); ++done) {
        const testing::Schedule schedule = run_schedule(settings, settings.seed + done, nullptr);
        if (schedule.broken) {
            tell(settings, settings.seed + done, *schedule.broken);
            return false;
        }
        all += schedule.experience;
        mishaps += schedule.mishaps.size();
    }
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - start;
    std::cout << done << " schedules in " << took.count() << " s: " << all.acquired << " locks acquired, "
              << all.busy << " times busy, " << all.failed << " times without an answer, " << all.lost
              << " lost, " << all.refused << " late writes refused, " << mishaps
              << " mishaps; all rules have held\n";
    return true;
}

int main_of(std::string_view program, const std::vector<std::string_view>& arguments) {
    if (!arguments.empty() && arguments[0] == "--help") {
        std::cout << usage;
        return EXIT_SUCCESS;
    }
    const Settings settings = parse(program, arguments);
    switch (settings.mode) {
        case Mode::trace:
            std::cout << std::unitbuf;  // an abort flushes nothing, and the last events matter most
            static_cast<void>(run_schedule(settings, settings.seed, &std::cout));
            return EXIT_SUCCESS;
        case Mode::digest:
            print_digest(settings);
            return EXIT_SUCCESS;
        case Mode::brief:
        case Mode::search:
            break;
    }
    return search(settings) ? EXIT_SUCCESS : EXIT_FAILURE;
}

}  // namespace
}  // namespace kunci::test

int main(int argc, char** argv) {
    try {
        return kunci::test::main_of(argv[0], {argv + 1, argv + argc});
    } catch (const std::exception& e) {
        std::cerr << "simulate: " << e.what() << '\n';
        return 2;
    }
}
