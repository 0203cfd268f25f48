// Measures ordinary workloads. It is built against the tree and against the last release, so it may use only the public
// API that both have.
#include "cases.hpp"
#include "measure.hpp"
#include "round_trips.hpp"
#include "support/number_of.hpp"

#include <cstddef>
#include <cstdint>
#include <exception>
#include <iostream>
#include <stdexcept>
#include <string>
#include <vector>

namespace {

using namespace kunci::comparison;

constexpr const char* usage = R"(usage: kunci_workloads --list
       kunci_workloads --round-trips
       kunci_workloads CASE [--trace] [--simulation-offset N] [--planted-cost] SEED...

Lists the cases, or prints a row of figures for each seed of one case. --trace also prints each event of the simulation.
--simulation-offset adds N to the seed of the simulation, and leaves the workload as it is.
--planted-cost adds a needless request to each call, which the comparison must find.
--round-trips prints the round trips of each feature, before the work and after it.
)";

struct Settings {
    std::string case_name;
    std::vector<std::uint64_t> seeds = {};
    std::uint64_t simulation_offset = 0;
    bool has_planted_cost = false;
    std::ostream* trace = nullptr;
};

Settings parse(const std::vector<std::string>& arguments) {
    if (arguments.empty()) throw std::invalid_argument("name a case");
    Settings settings{arguments.front()};
    for (std::size_t i = 1; i < arguments.size(); ++i) {
        if (arguments[i] == "--trace") {
            settings.trace = &std::cout;
        } else if (arguments[i] == "--planted-cost") {
            settings.has_planted_cost = true;
        } else if (arguments[i] == "--simulation-offset") {
            if (++i == arguments.size()) throw std::invalid_argument("--simulation-offset needs a number");
            settings.simulation_offset = kunci::test::number_of(arguments[i]);
        } else {
            settings.seeds.push_back(kunci::test::number_of(arguments[i]));
        }
    }
    if (settings.seeds.empty()) throw std::invalid_argument("name a case and at least one seed");
    return settings;
}

void print_rows(const Settings& settings) {
    const auto cases = all_cases();
    const auto found = cases.find(settings.case_name);
    if (found == cases.end()) throw std::invalid_argument("there is no case " + settings.case_name);
    for (const std::uint64_t seed : settings.seeds) {
        const Figures figures = measure(found->second, {seed, seed + settings.simulation_offset},
                                        settings.has_planted_cost, settings.trace);
        std::cout << "seed=" << seed;
        for (const auto& [name, value] : figures) std::cout << ' ' << name << '=' << value;
        std::cout << std::endl;  // so that a crash shows which seeds had passed
    }
}

}  // namespace

int main(int argc, char** argv) try {
    const std::vector<std::string> arguments{argv + 1, argv + argc};
    if (!arguments.empty() && arguments.front() == "--list") {
        for (const auto& each : all_cases()) std::cout << each.first << '\n';
    } else if (!arguments.empty() && arguments.front() == "--round-trips") {
        print_round_trips(std::cout);
    } else {
        print_rows(parse(arguments));
    }
    return 0;
} catch (const std::invalid_argument& error) {
    std::cerr << "error: " << error.what() << "\n\n" << usage;
    return 2;
} catch (const std::exception& error) {
    std::cerr << "error: " << error.what() << '\n';
    return 1;
}
