// The RedMutex of redis++, for kunci_benchmark_lone --beside: takes and releases it as often as each line says.
#include "../times.hpp"

#include <sw/redis++/patterns/redlock.h>
#include <sw/redis++/redis++.h>

#include <chrono>
#include <cstdlib>
#include <exception>
#include <iostream>
#include <memory>
#include <stdexcept>

int main(int argc, char** argv) {
    try {
        if (argc != 2) throw std::invalid_argument("wants URL");
        const sw::redis::RedMutexOptions options{.ttl = std::chrono::seconds{30}};
        sw::redis::RedMutex mutex{std::make_shared<sw::redis::Redis>(argv[1]), "lock:redis++", {}, options};
        const auto cycle = [&mutex] {
            // Not `lock()`, which sleeps for up to 5 ms before its first try.
            if (!mutex.try_lock()) throw std::runtime_error("the lock is busy");
            mutex.unlock();
        };
        for (int cycles = 0; std::cin >> cycles;) {
            kunci::benchmark::TimesInUs times;
            for (int i = 0; i < cycles; ++i) times.measure(cycle);
            std::cout << times.p50() << std::endl;
        }
        return EXIT_SUCCESS;
    } catch (const std::exception& e) {
        std::cerr << "redis_plus_plus: " << e.what() << '\n';
        return EXIT_FAILURE;
    }
}
