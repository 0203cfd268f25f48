// kunci as a contender of the benchmarks handoff and kinds: see take_turns.hpp. With several URLs it uses a Redlock.
//
// usage: kunci_contender [--limit N] KEY URL...
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "take_turns.hpp"

#include <chrono>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::benchmark {
namespace {

// Not from server.hpp: that would start the stall meter, whose thread would disturb the one core.
const ClientOptions patient{.operation_timeout = std::chrono::minutes{1}};

void contend(std::vector<std::string> arguments) {
    LockOptions options{.wait_timeout = TimeSpan::max()};
    if (arguments.size() >= 2 && arguments[0] == "--limit") {
        options.limit = std::stoll(arguments[1]);
        arguments.erase(arguments.begin(), arguments.begin() + 2);
    }
    if (arguments.size() < 2) throw std::invalid_argument("usage: kunci_contender [--limit N] KEY URL...");
    const std::string& key = arguments.front();
    const std::vector<std::string> urls(arguments.begin() + 1, arguments.end());
    if (urls.size() == 1) {
        DistributedLock locks{HiredisConnection{urls.front()}, patient};
        take_turns([&] { return locks.lock(key, options); });
    } else {
        Redlock<HiredisConnection> locks{urls, patient};
        take_turns([&] { return locks.lock(key, options); });
    }
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    try {
        kunci::benchmark::contend({argv + 1, argv + argc});
        return EXIT_SUCCESS;
    } catch (const std::exception& e) {
        std::cerr << "kunci_contender: " << e.what() << '\n';
        return EXIT_FAILURE;
    }
}
