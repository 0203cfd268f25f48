#pragma once

#include "support/child_process.hpp"

#include <chrono>
#include <string>

namespace kunci::benchmark {

/// A client in a process of its own. `command` is for the shell, and gets the URL as its last argument. For each
/// line of its input, a number of cycles, it prints the median of their times in microseconds.
class Stranger {
  public:
    Stranger(const std::string& command, const std::string& url)
        : process_{{"sh", "-c", "exec " + command + " \"$0\"", url}, {.piped = true}} {}

    double run(int cycles) {
        process_.write_line(std::to_string(cycles));
        return std::stod(process_.read_line(std::chrono::minutes{1}));
    }

  private:
    test::ChildProcess process_;
};

}  // namespace kunci::benchmark
