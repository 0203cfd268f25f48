#pragma once

#include "judge.hpp"
#include "runs.hpp"

#include <functional>
#include <iostream>
#include <optional>
#include <string_view>
#include <vector>

namespace kunci::benchmark {

struct Scale {
    int runs = 21;
    int cycles = 2000;  ///< Of each run.
};

/// A client that can acquire and release a lock.
struct Client {
    std::string_view name;
    std::function<double(int cycles)> run;  ///< Returns the median, in microseconds.
    std::optional<double> bound = {};       ///< Of the ratio to the first one.
    Runs runs = {};
};

/// Prints a table of the clients' times. The clients take turns, and the first one is the baseline.
/// Returns them with their runs.
inline std::vector<Client> measure_times(std::string_view what, std::vector<Client> clients,
                                         const Scale& scale, Judge& judge) {
    for (Client& each : clients) each.run(scale.cycles / 10);  // connects
    for (int i = 0; i < scale.runs; ++i) {
        for (Client& each : clients) each.runs.add(each.run(scale.cycles));
    }
    std::cout << "Microseconds to take a free lock and give it back" << what
              << ".\n\n"
                 "| | median | min | max | to by hand | bound | |\n|---|---|---|---|---|---|---|\n";
    for (const Client& each : clients) {
        const double ratio = each.runs.ratio_to(clients.front().runs);
        std::cout << "| " << each.name << " | " << each.runs << " | " << ratio << " | ";
        if (each.bound)
            std::cout << *each.bound << " | " << judge.judge(ratio <= *each.bound);
        else
            std::cout << '|';
        std::cout << " |\n";
    }
    return clients;
}

}  // namespace kunci::benchmark
