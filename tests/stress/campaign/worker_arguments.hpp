#pragma once

#include "kinds_worker.hpp"
#include "log.hpp"
#include "support/number_of.hpp"
#include "unequal_worker.hpp"
#include "worker.hpp"

#include <chrono>
#include <string>
#include <vector>

namespace kunci::campaign {

/// Makes this process a worker. `arguments` are those that a `World` puts behind "--worker".
inline void work(const std::vector<std::string>& arguments) {
    const SharedLog log{arguments.at(0)};
    const WorkerSettings settings{.urls = {arguments.begin() + 10, arguments.end()},
                                  .process = static_cast<int>(test::number_of(arguments.at(1))),
                                  .threads = static_cast<int>(test::number_of(arguments.at(2))),
                                  .locks = static_cast<int>(test::number_of(arguments.at(3))),
                                  .ttl = std::chrono::milliseconds{test::number_of(arguments.at(4))},
                                  .seed = test::number_of(arguments.at(5)),
                                  .min_uptime = std::chrono::seconds{test::number_of(arguments.at(6))},
                                  .longest_stay = std::chrono::milliseconds{test::number_of(arguments.at(7))},
                                  .acknowledged_by = static_cast<int>(test::number_of(arguments.at(8)))};
    if (arguments.at(9) == "unequal") {
        UnequalWorker{settings, *log}.run();
    } else if (arguments.at(9) == "kinds") {
        KindsWorker{settings, *log}.run();
    } else {
        Worker{settings, *log}.run();
    }
}

}  // namespace kunci::campaign
