#pragma once

#include "program.hpp"

#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::benchmark {

/// Another client that is measured beside kunci.
struct Beside {
    std::string_view name;
    std::string_view command;  ///< For the shell.
};

/// Reads `--beside NAME=COMMAND`, any number of times. Throws `std::invalid_argument` for anything else.
[[nodiscard]] inline std::vector<Beside> parse_beside(const Arguments& arguments) {
    std::vector<Beside> all;
    for (auto each = arguments.begin(); each != arguments.end(); ++each) {
        if (*each != "--beside") throw std::invalid_argument("unknown argument: " + std::string{*each});
        if (++each == arguments.end() || each->find('=') == std::string_view::npos)
            throw std::invalid_argument("--beside wants NAME=COMMAND");
        const auto end_of_name = each->find('=');
        all.push_back({each->substr(0, end_of_name), each->substr(end_of_name + 1)});
    }
    return all;
}

}  // namespace kunci::benchmark
