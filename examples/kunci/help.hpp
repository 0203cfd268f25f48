#pragma once

// The layout of `kunci --help`. That of CLI11 differs between its versions, and some wrap the table of URLs.

#include <CLI/CLI.hpp>

#include <cstddef>
#include <sstream>
#include <string>
#include <utility>

namespace kunci::command {

inline constexpr const char* group_of_servers = "Servers";

/// Fits a terminal of 80 columns.
class Help : public CLI::FormatterBase {
  public:
    /// `usage`: its lines, each with its line end.
    explicit Help(std::string usage) : usage_{std::move(usage)} {}

    std::string make_help(const CLI::App* app, std::string /*name*/,
                          CLI::AppFormatMode /*mode*/) const override {
        const std::string head = app->get_description() + "\nUsage: " + usage_;
        std::string arguments;
        std::string options;
        std::string servers;
        for (const CLI::Option* each : app->get_options()) {
            std::string& rows = !each->nonpositional()                  ? arguments
                                : each->get_group() == group_of_servers ? servers
                                                                        : options;
            rows += row(heading_of(*each), each->get_description());
        }
        std::string subcommands;
        for (const CLI::App* each : app->get_subcommands({}))
            subcommands += row(each->get_name(), each->get_description());
        return head + section("Arguments", arguments) + section("Options", options) +
               section("Servers", servers) + section("Subcommands", subcommands) + '\n' + app->get_footer() +
               '\n';
    }

  private:
    static constexpr std::size_t terminal = 80;
    static constexpr std::size_t indent = 30;

    [[nodiscard]] static std::string section(const std::string& title, const std::string& rows) {
        return rows.empty() ? "" : '\n' + title + ":\n" + rows;
    }

    /// Returns, for example, "-c,--command LINE".
    [[nodiscard]] static std::string heading_of(const CLI::Option& option) {
        std::string text = option.nonpositional() ? "" : option.get_name();
        for (const std::string& name : option.get_snames()) text += '-' + name + ',';
        for (const std::string& name : option.get_lnames()) text += "--" + name;
        if (option.get_expected_min() == 0) return text;
        if (!option.get_type_name().empty()) text += ' ' + option.get_type_name();
        return option.get_expected_max() > 1 ? text + " ..." : text;
    }

    [[nodiscard]] static std::string row(const std::string& heading, const std::string& description) {
        std::string text;
        std::string line = "  " + heading;
        if (line.size() >= indent) text = std::exchange(line, {}) + '\n';
        line.resize(indent - 1, ' ');
        std::istringstream words{description};
        for (std::string word; words >> word;) {
            if (std::string rest; word == "[default:" && std::getline(words, rest))
                word += rest;  // in one piece
            if (line.size() >= indent && line.size() + 1 + word.size() > terminal)
                text += std::exchange(line, std::string(indent - 1, ' ')) + '\n';
            line += ' ' + word;
        }
        return text + line + '\n';
    }

    std::string usage_;
};

}  // namespace kunci::command
