// What `kunci run` adds to the time of a command. See --help.
#include "judge.hpp"
#include "program.hpp"
#include "support/built_file.hpp"
#include "support/child_process.hpp"
#include "support/redis_server.hpp"
#include "times.hpp"

#include <chrono>
#include <iomanip>
#include <iostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::benchmark {
namespace {

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_command [--quick]

How long `true` takes from its start to its end, alone and under `kunci run`. The two take turns. The result is 1 if
the difference of the medians misses its bound. --quick only shows that it runs.
)";

constexpr double most_ms = 15;

void run(const std::vector<std::string>& arguments, const test::RedisServer& server) {
    test::ChildProcess process{arguments, {.environment = {"KUNCI_REDIS_URL=" + server.url()}}};
    if (process.wait_for_exit(std::chrono::minutes{1}) != 0)
        throw std::runtime_error(arguments[0] + " has failed");
}

bool measure(bool quick) {
    const test::RedisServer server;
    const std::string command = test::built_file(KUNCI_COMMAND);
    TimesInMs alone;
    TimesInMs locked;
    for (int round = 0; round < (quick ? 1 : 201); ++round) {
        alone.measure([&] { run({"true"}, server); });
        locked.measure([&] { run({command, "run", "k", "--", "true"}, server); });
    }
    const double added = locked.p50() - alone.p50();
    Judge judge;
    std::cout << std::fixed << std::setprecision(1)
              << "| ms alone | under kunci run | added | bound | |\n|---|---|---|---|---|\n| " << alone
              << " | " << locked << " | " << added << " | " << most_ms << " | "
              << judge.judge(added <= most_ms) << " |\n";
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_command", usage, {argv + 1, argv + argc}, measure);
}
