#pragma once

// What the tests of several subcommands need.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "program.hpp"
#include "support/contains.hpp"
#include "support/redis_server.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <array>
#include <cstddef>
#include <map>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::test {

/// What a run has printed, and ended with.
struct Result {
    int exit_code;
    std::string out;
    std::string err;

    [[nodiscard]] nlohmann::json document() const { return nlohmann::json::parse(out); }
};

inline Result result_of(Program&& program) {
    const int exit_code = program.exit_code();
    return {exit_code, program.out(), program.err()};
}
/// With limits that a busy machine keeps.
inline Result kunci_on(const std::string& urls, std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"--operation-timeout", "10s"});
    return result_of(Program{arguments, {.url = urls}});
}
inline Result kunci_on(const RedisServer& server, const std::vector<std::string>& arguments) {
    return kunci_on(server.url(), arguments);
}

/// The cells of one row of a table, by their headings.
using Cells = std::map<std::string, std::string>;

/// Returns the row of `key` in the table of `kunci status`. REQUIRES: the table is ASCII.
inline Cells row_of(const std::string& table, const std::string& key) {
    std::istringstream lines{table};
    std::string headings;
    std::string row;
    std::getline(lines, headings);
    while (!row.starts_with(key + "  ")) {
        if (!std::getline(lines, row)) throw std::runtime_error("no row for " + key + " in:\n" + table);
    }
    const auto cell = [](const std::string& line, std::size_t at) {
        return line.substr(at, line.find("  ", at) - at);
    };
    Cells cells;
    for (std::size_t at = 0; at < headings.size();
         at = headings.find_first_not_of(' ', headings.find("  ", at)))
        cells[cell(headings, at)] = cell(row, at);
    return cells;
}

/// Expects some cells in the row of `key`.
inline void expect_cells(const std::string& table, const std::string& key, const Cells& expected) {
    Cells row = row_of(table, key);
    for (const auto& [heading, cell] : expected)
        EXPECT_EQ(row[heading], cell) << heading << " of " << key << " in:\n" << table;
}

/// `master`: the server that `url` leads to.
inline void expect_every_subcommand_to_work(const std::string& url, const Arguments& options,
                                            const RedisServer& master) {
    const auto with_options = [&](Arguments arguments) {
        arguments.insert(arguments.begin(), options.begin(), options.end());
        return kunci_on(url, arguments);
    };
    const Result run = with_options(run_arguments("job", {}, {"echo", "ran"}));
    EXPECT_EQ(run.out, "ran\n") << run.err;
    for (const char* key : {"lock:a", "lock:b"}) master.command({"SET", key, "token", "PX", "600000"});
    EXPECT_EQ(with_options({"status", "--json"}).document()["locks"].size(), 2U);
    EXPECT_EQ(with_options({"release", "a", "--token", "token"}).exit_code, 0);
    EXPECT_EQ(with_options({"break", "b", "--yes"}).exit_code, 0);
    const Result doctor = with_options({"doctor"});
    EXPECT_EQ(doctor.exit_code, 0) << doctor.out << doctor.err;
}

/// Prints "running", and then runs until it is told to end.
inline const Arguments endless_job{"sh", "-c", "echo running; exec sleep 600"};

/// Three independent servers, as a lock and the program want them.
class ThreeServers {
  public:
    [[nodiscard]] std::string urls() const {
        return servers_[0].url() + ' ' + servers_[1].url() + ' ' + servers_[2].url();
    }
    [[nodiscard]] Redlock<HiredisConnection> locks(const ClientOptions& options) const {
        const std::vector<std::string> urls{servers_[0].url(), servers_[1].url(), servers_[2].url()};
        return Redlock<HiredisConnection>{urls, options};
    }
    RedisServer& operator[](std::size_t index) { return servers_[index]; }
    [[nodiscard]] const std::array<RedisServer, 3>& all() const { return servers_; }

  private:
    std::array<RedisServer, 3> servers_;
};

/// A terminal on which a test types and reads.
class PseudoTerminal {
  public:
    PseudoTerminal() : descriptor_{::posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC)} {
        std::array<char, 64> name{};
        if (::grantpt(descriptor_) != 0 || ::unlockpt(descriptor_) != 0 ||
            ::ptsname_r(descriptor_, name.data(), name.size()) != 0) {
            throw std::runtime_error("no pseudo-terminal");
        }
        path_ = name.data();
    }
    PseudoTerminal(const PseudoTerminal&) = delete;
    PseudoTerminal& operator=(const PseudoTerminal&) = delete;
    ~PseudoTerminal() { ::close(descriptor_); }

    [[nodiscard]] const std::string& path() const { return path_; }
    /// Until then, the terminal tells no size.
    void resize(std::size_t columns) const {
        winsize size{};
        size.ws_col = static_cast<unsigned short>(columns);
        ASSERT_EQ(::ioctl(descriptor_, TIOCSWINSZ, &size), 0);
    }
    void type(std::string_view line) const {
        ASSERT_EQ(::write(descriptor_, line.data(), line.size()), static_cast<ssize_t>(line.size()));
    }

    /// Returns all that programs have written to it so far.
    [[nodiscard]] const std::string& shown() {
        std::array<char, 4096> text{};
        pollfd interest{descriptor_, POLLIN, 0};
        for (ssize_t got = 0;
             ::poll(&interest, 1, 0) > 0 && (got = ::read(descriptor_, text.data(), text.size())) > 0;)
            shown_.append(text.data(), static_cast<std::size_t>(got));
        return shown_;
    }

    /// Starts `kunci` with its output and its errors on this terminal.
    [[nodiscard]] Program run(const std::string& url, const Arguments& arguments) const {
        Arguments line{"-c", R"(exec "$@" >"$0" 2>&1)", path_, command_path};
        line.insert(line.end(), arguments.begin(), arguments.end());
        return Program{line, {.url = url, .program = "sh"}};
    }

  private:
    const int descriptor_;
    std::string shown_;
    std::string path_;
};

}  // namespace kunci::test
