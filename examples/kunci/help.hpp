#pragma once

// The layout of `kunci --help`.

#include <CLI/CLI.hpp>

#include <cstddef>
#include <sstream>
#include <string>
#include <utility>

namespace kunci::command {

/// Wraps the descriptions of options, so that they fit a terminal of 80 columns.
class Help : public CLI::Formatter {
  public:
    Help() { label("Positionals", "Arguments"); }

    std::string make_option_desc(const CLI::Option* option) const override {
        constexpr std::size_t terminal = 80;
        const std::size_t room = terminal - get_column_width();
        std::istringstream words{option->get_description()};
        std::string text;
        std::string line;
        for (std::string word; words >> word;) {
            if (std::string rest; word == "[default:" && std::getline(words, rest))
                word += rest;  // in one piece
            if (!line.empty() && line.size() + 1 + word.size() > room) text += std::exchange(line, {}) + '\n';
            line += (line.empty() ? "" : " ") + word;
        }
        return text + line;
    }
};

/// Overrides the usage line, because CLI11 does not know about the command after the options.
class RunHelp : public Help {
  public:
    std::string make_usage(const CLI::App* /*app*/, std::string /*name*/) const override {
        return "Usage: kunci run KEY [OPTIONS] -- COMMAND [ARGUMENT...]\n"
               "       kunci run KEY [OPTIONS] -c LINE\n";
    }
};

}  // namespace kunci::command
