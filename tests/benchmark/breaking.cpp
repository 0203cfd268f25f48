// How long it takes to break many locks at once. See --help.
#include <kunci/admin.hpp>

#include "program.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "times.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <iomanip>
#include <iostream>
#include <ratio>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_breaking [--quick]

How long LockAdmin::select and break_locks take together for 10 000 locks of one prefix, with a notice of 1.5 s,
on one server and on three, over links of up to 10 ms there and back: medians of three in seconds (minimum to maximum).
There are no bounds. --quick only shows that everything runs.

It starts redis-servers of its own.
)";

Times<std::ratio<1>> measure_on(std::size_t count, std::chrono::milliseconds delay, bool quick) {
    const std::deque<test::RedisServer> servers(count);
    std::deque<test::Relay> relays;
    std::vector<std::string> urls;
    for (const test::RedisServer& each : servers) {
        relays.emplace_back(each.port()).delay(test::Relay::Way::to_client, delay, delay);
        urls.push_back(relays.back().url());
    }
    const int locks = quick ? 100 : 10'000;
    const LockAdmin admin{urls, {.operation_timeout = 10s}};
    const BreakOptions options{.notice = quick ? 10ms : 1500ms};
    Times<std::ratio<1>> times;
    for (int round = 0; round < (quick ? 1 : 3); ++round) {
        const char* script =
            "for i = 1, ARGV[1] + 0 do redis.call('set', 'lock:job:' .. i, ARGV[2], 'ex', 3600) end";
        for (const test::RedisServer& each : servers)
            each.command({"EVAL", script, "0", std::to_string(locks), std::string(32, 'a')});
        const auto broken = times.measure([&] {
            return std::ranges::count_if(admin.break_locks(admin.select({.prefix = "job:"}).locks, options),
                                         &BreakReport::is_broken);
        });
        if (broken != locks) throw std::runtime_error("a lock is not broken");
    }
    return times;
}

bool measure(bool quick) {
    std::cout << std::fixed << std::setprecision(1)
              << "| link, ms | one server | three servers |\n|---|---|---|\n";
    for (const auto delay : {0ms, 1ms, 10ms})
        std::cout << "| " << delay.count() << " | " << measure_on(1, delay, quick) << " | "
                  << measure_on(3, delay, quick) << " |\n"
                  << std::flush;
    return true;
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_breaking", usage, {argv + 1, argv + argc}, measure);
}
