// Simulates locks in many worlds, and tells which rule does not hold in one of them. See --help.
#include <kunci/testing/simulation.hpp>

#include "simulation/burst.hpp"
#include "support/number_of.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <functional>
#include <iostream>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::test {
namespace {

constexpr std::string_view usage =
    R"(usage: kunci_simulate [--servers N] [--clients N] [--threads N] [--seed N] [--schedules N | --seconds N]
                      [--storm | --burst] [--moving-names | --failovers] [--event-loop] [--own-refresher]
                      [--trace | --digest | --find RULE[,RULE]]

Simulates clients that contend for a lock while much goes wrong, one schedule for each seed from N on (1), and looks after
each event whether the rules of locks hold. If one does not, prints the seed, the command that replays it, and the simplest
test that shows the same; and exits with 1.

--servers    1 is a DistributedLock, more a Redlock (1)
--clients    machines, each with a clock of its own (3)
--threads    of each client, that want the lock (1)
--schedules  how many (1000); or for how many --seconds of real time
--storm      in short worlds in which many commands go wrong, without fencing tokens
--moving-names  now and then the name of one server leads to another
--failovers  now and then a replica takes the place of a server, and may lack its latest writes
--own-refresher  each guard has a refresher of its own
--burst      one client has thousands of locks on a server that takes its time, and nothing goes wrong
--event-loop  the clients run the engine of the asynchronous locks, and cancel some waits
--trace      prints all that happens in the first schedule
--digest     prints a number for all that happens in all of them: it is the same wherever this is compiled
--find       exits with 0 if one of these rules is the first that does not hold, and with 1 otherwise
)";

enum class Mode { search, trace, digest, find };

struct Settings {
    std::string_view program;
    testing::World world;
    std::uint64_t seed = 1;
    std::uint64_t schedules = 1000;
    std::chrono::seconds time{0};
    Mode mode = Mode::search;
    bool storm = false;
    bool burst = false;
    std::string rules = {};  // one is to be found broken; each has a comma on both sides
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

/// The waits are long enough to outlast an outage. A Redlock whose nodes lose data promises no growing tokens.
void prepare_for_failovers(testing::World& world) {
    world.lock.wait_timeout = std::chrono::seconds{3};
    if (world.servers > 1) world.lock.fencing = false;
}

Settings parse(std::string_view program, const std::vector<std::string_view>& arguments) {
    Settings settings;
    settings.program = program;
    struct Option {
        std::string_view name;
        std::function<void(std::string_view)> set;
        bool has_value = true;
    };
    const std::array<Option, 15> options{
        {{"--servers", [&](auto n) { settings.world.servers = number_of(n); }},
         {"--clients", [&](auto n) { settings.world.clients = number_of(n); }},
         {"--threads", [&](auto n) { settings.world.threads = number_of(n); }},
         {"--seed", [&](auto n) { settings.seed = number_of(n); }},
         {"--schedules", [&](auto n) { settings.schedules = number_of(n); }},
         {"--seconds", [&](auto n) { settings.time = std::chrono::seconds{number_of(n)}; }},
         {"--find",
          [&](auto rule) { settings.mode = Mode::find, settings.rules = ',' + std::string{rule} + ','; }},
         {"--trace", [&](auto) { settings.mode = Mode::trace; }, false},
         {"--digest", [&](auto) { settings.mode = Mode::digest; }, false},
         {"--moving-names", [&](auto) { settings.world.likelihoods.moved_name = 1; }, false},
         {"--failovers", [&](auto) { settings.world.likelihoods.failover = 4; }, false},
         {"--own-refresher", [&](auto) { settings.world.lock.own_refresher = true; }, false},
         {"--event-loop", [&](auto) { settings.world.event_loop = true; }, false},
         {"--burst", [&](auto) { settings.burst = true; }, false},
         {"--storm", [&](auto) { settings.storm = true; }, false}}};
    for (std::size_t i = 0; i < arguments.size(); ++i) {
        const auto option = std::ranges::find(options, arguments[i], &Option::name);
        if (option == options.end())
            throw std::invalid_argument("unknown: " + std::string{arguments[i]} + "; see --help");
        if (option->has_value && ++i == arguments.size())
            throw std::invalid_argument(std::string{option->name} + " needs a value");
        option->set(arguments[i]);
    }
    if (settings.storm) raise_storm(settings.world);
    if (settings.world.likelihoods.failover > 0) prepare_for_failovers(settings.world);
    return settings;
}

/// What everybody can compute: FNV-1a (Fowler, Noll, Vo).
std::uint64_t digest(std::string_view text, std::uint64_t before) {
    for (const char c : text) before = (before ^ static_cast<unsigned char>(c)) * 0x100000001B3U;
    return before;
}

void print_digest(const Settings& settings) {
    std::uint64_t sum = 0xCBF29CE484222325U;
    for (std::uint64_t i = 0; i < settings.schedules; ++i) {
        std::ostringstream trace;
        static_cast<void>(simulate(settings.world, settings.seed + i, &trace));
        sum = digest(trace.str(), sum);
    }
    std::cout << std::hex << sum << '\n';
}

void tell(const Settings& settings, std::uint64_t seed, const testing::BrokenRule& broken) {
    const testing::World& world = settings.world;
    std::cout << "seed " << seed << ": " << broken.name << ": " << broken.what << '\n';
    if (settings.burst) return;
    std::cout << "\nReplay it with\n    " << settings.program << " --servers " << world.servers
              << " --clients " << world.clients << " --threads " << world.threads
              << (settings.storm ? " --storm" : "")
              << (world.likelihoods.moved_name > 0 ? " --moving-names" : "")
              << (world.likelihoods.failover > 0 ? " --failovers" : "")
              << (world.lock.own_refresher ? " --own-refresher" : "")
              << (world.event_loop ? " --event-loop" : "") << " --seed " << seed << " --trace\n\n";
    if (const auto simplest = testing::shrink(world, seed)) write_as_test(std::cout, *simplest);
}

/// Returns the rule that did not hold; nothing if all have.
std::optional<testing::BrokenRule> search(const Settings& settings) {
    const auto start = std::chrono::steady_clock::now();
    const auto has_time = [&](std::uint64_t done) {
        const bool by_time = settings.time > std::chrono::seconds{0};
        return by_time ? std::chrono::steady_clock::now() - start < settings.time : done < settings.schedules;
    };
    testing::Experience all;
    std::size_t mishaps = 0;
    std::uint64_t done = 0;
    for (; has_time(done); ++done) {
        const testing::Schedule schedule = settings.burst
                                               ? simulate_burst(settings.world, settings.seed + done)
                                               : simulate(settings.world, settings.seed + done);
        if (schedule.broken) {
            tell(settings, settings.seed + done, *schedule.broken);
            return schedule.broken;
        }
        all += schedule.experience;
        mishaps += schedule.mishaps.size();
    }
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - start;
    std::cout << done << " schedules in " << took.count() << " s: " << all.acquired << " locks acquired, "
              << all.busy << " times busy, " << all.failed << " times without an answer, " << all.lost
              << " lost, " << all.refused << " late writes refused, " << mishaps
              << " mishaps; all rules have held\n";
    return std::nullopt;
}

int main_of(std::string_view program, const std::vector<std::string_view>& arguments) {
    if (!arguments.empty() && arguments[0] == "--help") {
        std::cout << usage;
        return EXIT_SUCCESS;
    }
    const Settings settings = parse(program, arguments);
    switch (settings.mode) {
        case Mode::trace:
            static_cast<void>(simulate(settings.world, settings.seed, &std::cout));
            return EXIT_SUCCESS;
        case Mode::digest:
            print_digest(settings);
            return EXIT_SUCCESS;
        case Mode::find:
        case Mode::search:
            break;
    }
    const auto broken = search(settings);
    const bool as_wanted = broken ? settings.rules.find(',' + broken->name + ',') != std::string::npos
                                  : settings.mode == Mode::search;
    return as_wanted ? EXIT_SUCCESS : EXIT_FAILURE;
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
