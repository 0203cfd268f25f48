// kunci as a contender of kunci_benchmark_handoff: see take_turns.hpp. With several URLs it uses a Redlock.
//
// usage: kunci_contender KEY URL...
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "take_turns.hpp"

#include <chrono>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::benchmark {
namespace {

// Not from server.hpp: that would start the stall meter, whose thread would disturb the one core.
const ClientOptions patient{.operation_timeout = std::chrono::minutes{1}};

void contend(LockOperations& locks, std::string_view key) {
    take_turns([&] { return locks.lock(key, {.wait_timeout = TimeSpan::max()}); });
}

void contend(const std::vector<std::string>& urls, std::string_view key) {
    if (urls.size() == 1) {
        DistributedLock locks{HiredisConnection{urls.front()}, patient};
        contend(locks, key);
    } else {
        Redlock<HiredisConnection> locks{urls, patient};
        contend(locks, key);
    }
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    try {
        if (argc < 3) throw std::invalid_argument("usage: kunci_contender KEY URL...");
        kunci::benchmark::contend(std::vector<std::string>(argv + 2, argv + argc), argv[1]);
        return EXIT_SUCCESS;
    } catch (const std::exception& e) {
        std::cerr << "kunci_contender: " << e.what() << '\n';
        return EXIT_FAILURE;
    }
}
