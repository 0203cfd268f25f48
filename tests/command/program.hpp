#pragma once

#include "support/built_file.hpp"
#include "support/child_process.hpp"
#include "support/redis_server.hpp"

#include <sys/types.h>

#include <chrono>
#include <fstream>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::test {

/// The program `kunci` of this build.
inline const std::string command_path = built_file(KUNCI_COMMAND);

/// What is in the file; nothing if there is none.
[[nodiscard]] inline std::string content_of(const std::string& path) {
    std::ostringstream text;
    text << std::ifstream{path, std::ios::binary}.rdbuf();
    return text.str();
}

[[nodiscard]] inline std::vector<pid_t> children_of(pid_t parent) {
    const std::string id = std::to_string(parent);
    std::istringstream list{content_of("/proc/" + id + "/task/" + id + "/children")};
    std::vector<pid_t> children;
    for (pid_t child = 0; list >> child;) children.push_back(child);
    return children;
}

using Arguments = std::vector<std::string>;

/// `run KEY OPTION... -- COMMAND...`
[[nodiscard]] inline Arguments run_arguments(const std::string& key, const Arguments& options,
                                             const Arguments& command) {
    Arguments all{"run", key};
    all.insert(all.end(), options.begin(), options.end());
    all.emplace_back("--");
    all.insert(all.end(), command.begin(), command.end());
    return all;
}

/// A run of the program `kunci`, or of another, whose outputs can be read at any time. One thread at a time.
class Program {
  public:
    struct Settings {
        std::string url = {};                       ///< Given as KUNCI_REDIS_URL.
        std::vector<std::string> environment = {};  ///< Added to the environment: "NAME=value".
        std::string input = "/dev/null";            ///< The file that it reads.
        std::string program = command_path;
    };

    explicit Program(const std::vector<std::string>& arguments, const Settings& settings)
        : process_{command_line(arguments, settings), {.environment = environment(settings)}} {}

    /// `kunci ARGUMENT...` with the server.
    Program(const RedisServer& server, const std::vector<std::string>& arguments)
        : Program{arguments, Settings{.url = server.url()}} {}

    [[nodiscard]] std::string out() const { return content_of(directory_.file("out")); }
    [[nodiscard]] std::string err() const { return content_of(directory_.file("err")); }

    /// Its exit code, or 128 and the number of the signal that ended it. Throws if it does not end in time.
    [[nodiscard]] int exit_code(const Patience& patience = std::chrono::seconds{60}) {
        const std::optional<int> code = process_.wait_for_exit(patience);
        if (!code) throw std::runtime_error("kunci does not end; it says: " + err());
        return *code;
    }

    /// Waits until it has written a whole line that begins so, and returns the rest of that line.
    [[nodiscard]] std::string line(const std::string& begin,
                                   const Patience& patience = std::chrono::seconds{60}) const {
        std::string rest;
        const auto is_there = [&] {
            std::istringstream lines{out()};
            for (std::string each; std::getline(lines, each) && !lines.eof();) {
                if (each.starts_with(begin)) {
                    rest = each.substr(begin.size());
                    return true;
                }
            }
            return false;
        };
        if (!poll_until(is_there, patience)) throw std::runtime_error("no line \"" + begin + "\"; " + err());
        return rest;
    }

    [[nodiscard]] ChildProcess& process() { return process_; }
    [[nodiscard]] pid_t pid() const { return process_.pid(); }

  private:
    // The shell opens the files, and then is the program.
    [[nodiscard]] std::vector<std::string> command_line(const std::vector<std::string>& arguments,
                                                        const Settings& settings) const {
        std::vector<std::string> line{
            "/bin/sh",
            "-c",
            R"(in=$1 out=$2 err=$3; shift 3; exec "$0" "$@" <"$in" >"$out" 2>"$err")",
            settings.program,
            settings.input,
            directory_.file("out"),
            directory_.file("err")};
        line.insert(line.end(), arguments.begin(), arguments.end());
        return line;
    }

    static std::vector<std::string> environment(const Settings& settings) {
        std::vector<std::string> all = settings.environment;
        if (!settings.url.empty()) all.push_back("KUNCI_REDIS_URL=" + settings.url);
        return all;
    }

    TemporaryDirectory directory_;
    ChildProcess process_;
};

}  // namespace kunci::test
