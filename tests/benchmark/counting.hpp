#pragma once

#include "support/built_file.hpp"
#include "support/child_process.hpp"

#include <chrono>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::benchmark {

/// Counts what a cycle costs, in processes that do nothing else (cycles.cpp). What they do before and after the cycles is
/// the same in each, and so cancels out.
class Counting {
  public:
    explicit Counting(std::string url) : url_{std::move(url)} {}

    [[nodiscard]] static bool has_valgrind() {
        try {
            return test::ChildProcess{{"valgrind", "--version"}}.wait_for_exit(patience) == 0;
        } catch (const std::runtime_error&) {
            return false;
        }
    }

    /// In user space, as callgrind counts them. REQUIRES: has_valgrind().
    [[nodiscard]] double instructions(std::string_view way) const {
        constexpr int few = 100;
        constexpr int many = 1100;
        return (instructions(way, many) - instructions(way, few)) / (many - few);
    }

    /// On the heap, by whatever library, after the first cycle.
    [[nodiscard]] double allocations(std::string_view way, int times) const {
        return std::stod(run({}, way, times, "")) / times;
    }

  private:
    static constexpr std::chrono::minutes patience{1};

    [[nodiscard]] double instructions(std::string_view way, int times) const {
        constexpr std::string_view label = "Collected : ";
        const std::string line =
            run({"valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", "--log-fd=1"}, way, times,
                label);
        return std::stod(line.substr(line.find(label) + label.size()));
    }

    /// The first line with `label` that it says.
    [[nodiscard]] std::string run(std::vector<std::string> command, std::string_view way, int times,
                                  std::string_view label) const {
        command.insert(command.end(),
                       {test::built_file(KUNCI_CYCLES), std::string{way}, std::to_string(times), url_});
        test::ChildProcess process{std::move(command), {.piped = true}};
        while (true) {
            std::string line = process.read_line(patience);
            if (line.find(label) != std::string::npos) return line;
        }
    }

    std::string url_;
};

}  // namespace kunci::benchmark
