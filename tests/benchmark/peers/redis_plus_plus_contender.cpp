// The RedMutex of redis++ as a contender of kunci_benchmark_handoff: see ../take_turns.hpp.
#include "../take_turns.hpp"

#include <sw/redis++/patterns/redlock.h>
#include <sw/redis++/redis++.h>

#include <cstdlib>
#include <exception>
#include <iostream>
#include <memory>
#include <mutex>
#include <stdexcept>

int main(int argc, char** argv) {
    try {
        if (argc != 3) throw std::invalid_argument("wants KEY URL");
        sw::redis::RedMutex mutex{std::make_shared<sw::redis::Redis>(argv[2]), argv[1]};
        kunci::benchmark::take_turns([&] { return std::unique_lock{mutex}; });
        return EXIT_SUCCESS;
    } catch (const std::exception& e) {
        std::cerr << "redis_plus_plus_contender: " << e.what() << '\n';
        return EXIT_FAILURE;
    }
}
