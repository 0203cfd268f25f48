// The RedMutex of redis++ as a contender of kunci_benchmark_hot: see ../hot_turns.hpp.
#include "../hot_turns.hpp"

#include <sw/redis++/patterns/redlock.h>
#include <sw/redis++/redis++.h>

#include <cstdlib>
#include <exception>
#include <iostream>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>

int main(int argc, char** argv) {
    try {
        if (argc != 4) throw std::invalid_argument("wants THREADS KEY URL");
        // It must outlive the mutexes: a mutex's own watcher may end on its own thread, which aborts.
        const auto watcher = std::make_shared<sw::redis::LockWatcher>();
        // A connection and a mutex for each thread, so that no thread waits for the round trip of another.
        kunci::benchmark::take_hot_turns(std::stoul(argv[1]), [&] {
            const auto redis = std::make_shared<sw::redis::Redis>(argv[3]);
            return [mutex = std::make_shared<sw::redis::RedMutex>(
                        redis, argv[2], nullptr, sw::redis::RedMutexOptions{}, watcher)](const auto& work) {
                const std::lock_guard lock{*mutex};
                work();
            };
        });
        return EXIT_SUCCESS;
    } catch (const std::exception& e) {
        std::cerr << "redis_plus_plus_hot_contender: " << e.what() << '\n';
        return EXIT_FAILURE;
    }
}
